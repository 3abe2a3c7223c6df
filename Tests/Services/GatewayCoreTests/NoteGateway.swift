import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode
import HoldfastOperations
import HoldfastPorts
import HoldfastRecords

/// Gateway for a small text protocol, and an example of how little a new protocol needs. Topics have one partition.
/// A response is sent as soon as it is ready, even if an earlier request still waits.
///
///     list | create TOPIC | produce TOPIC TEXT | poll TOPIC OFFSET MS | commit TOPIC GROUP OFFSET | fetch GROUP
final class NoteGateway: Gateway {
    private(set) var events: [String] = []

    init(_ hub: GatewayHub) { hub.add(self) }

    var descriptor: GatewayDescriptor { GatewayDescriptor(name: "notes") }
    var protocolID: ProtocolID { ProtocolID(rawValue: 200) }
    var listeners: [ClientListener] { [ClientListener(name: "notes")] }

    func makeSession(_ link: ClientLink) -> any ClientSession { NoteSession(link) }
    func onApplied(_ changes: BrokerChanges) { events.append("applied") }
    func onRoleChange() { events.append("role") }
}

func noteBatch(_ text: String, _ hub: GatewayHub) -> ByteSlice {
    var batch = RecordBatchBuilder()
    batch.append(key: nil, value: ByteSlice(utf8: text), timestamp: hub.node.clock.wallMilliseconds)
    return batch.finish()
}

private final class NoteSession: ClientSession {
    let link: ClientLink
    private let watches = WatchSet()
    private var ready: [StoredBytes] = []

    init(_ link: ClientLink) { self.link = link }

    private var hub: GatewayHub { link.hub }

    func receive(_ frame: ByteSlice) {
        let words = frame.text.split(separator: " ").map(String.init)
        switch (words.first, words.count) {
        case ("list", 1):
            let view = link.permissions.view
            answer(view.topicNumbers.compactMap { view.name(ofTopic: $0)?.description }.joined(separator: " "))
        case ("poll", 4):
            poll(ByteString(words[1]), from: Int64(words[2]) ?? 0, wait: .milliseconds(Int(words[3]) ?? 0))
        case ("create", 2), ("produce", 3), ("commit", 4), ("fetch", 2):
            hub.forwarder.dispatch(NoteRequest(session: self, frame: frame) { [self] in runOnLeader(words) })
        default: link.close(reason: "unknown request '\(frame.text)'")
        }
    }

    private func runOnLeader(_ words: [String]) {
        let (permissions, name) = (link.permissions, ByteString(words[1]))
        switch words[0] {
        case "create":
            hub.topics.create(name, partitions: 1, for: permissions) { self.answer($0.map { "\($0)" } ?? "created") }
        case "produce":
            guard let grant = permissions.grant(.write, .topic, name) else { return answer("not allowed") }
            hub.partitions.append(noteBatch(words[2], hub), to: partition(of: name), with: grant, level: .quorum) {
                self.answer($0.map { "stored at \($0.baseOffset)" })
            }
        case "commit":
            let offset = CommittedOffset(key: partition(of: name), offset: Int64(words[3]) ?? 0)
            hub.offsets.reset([offset], group: ByteString(words[2]), for: permissions) {
                self.answer($0.map { "\($0)" } ?? "committed")
            }
        default:
            hub.offsets.fetch(groups: [name], for: permissions) { self.answer($0.map { "\($0[0].map(\.offset))" }) }
        }
    }

    private func poll(_ topic: ByteString, from offset: Int64, wait: Duration) {
        let (key, deadline) = (partition(of: topic), hub.now + wait)
        guard let grant = link.permissions.grant(.read, .topic, topic) else { return answer("not allowed") }
        hub.partitions.read(
            key, from: offset, maximumBytes: 1 << 20, isolation: .readCommitted, with: grant, waitingUntil: deadline,
            in: watches
        ) {
            self.answer($0.map { "\($0.batches.count) batches, next \($0.nextOffset)" })
        }
    }

    private func partition(of topic: ByteString) -> PartitionKey {
        PartitionKey(topic: link.permissions.view.topicNumber(named: topic) ?? .max, partition: 0)
    }

    private func answer(_ result: Result<String, OperationError>) {
        do { answer(try result.get()) } catch { answer("\(error)") }
    }

    func answer(_ text: String) {
        ready.append(.memory(ByteSlice(utf8: text + "\n")))
        link.markDirty()
    }

    func sendReady() {
        if !ready.isEmpty { link.send(ready) }
        ready = []
    }

    func onSent() {}
    var backlog: SessionBacklog { SessionBacklog() }
    func onEnd() { hub.longPolls.cancel(watches) }
}

private final class NoteRequest: LeaderRequest {
    private let session: NoteSession
    private let body: () -> Void
    let frame: ByteSlice
    let deadline: Instant
    let leaderDeadline: Instant

    init(session: NoteSession, frame: ByteSlice, _ body: @escaping () -> Void) {
        (self.session, self.frame, self.body) = (session, frame, body)
        (deadline, leaderDeadline) = (session.link.hub.now + .seconds(5), session.link.hub.now + .seconds(1))
    }

    var link: ClientLink { session.link }
    func run() { body() }
    func refuse(_ reason: LeaderUnavailableReason) { session.answer("\(reason)") }
    func respond(relayed reply: ByteSlice) { session.answer("relayed " + reply.text.filter { $0 != "\n" }) }
}
