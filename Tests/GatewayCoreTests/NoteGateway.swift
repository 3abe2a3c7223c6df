import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode

/// Gateway for a small test protocol with two requests: "create NAME" creates a topic, and "list" returns the names of
/// all topics. A response is sent as soon as it is ready, even if an earlier request still waits.
final class NoteGateway: Gateway {
    unowned let hub: GatewayHub
    private(set) var events: [String] = []

    init(_ hub: GatewayHub) {
        self.hub = hub
        hub.add(self)
    }

    var channel: ForwardChannel { ForwardChannel(rawValue: 200) }
    var listeners: [ClientListener] { [ClientListener(name: "notes")] }

    func makeSession(_ link: ClientLink) -> any ClientSession { NoteSession(link) }
    func onApplied(_ changes: BrokerChanges) { events.append("applied") }
    func onRoleChange() { events.append("role") }
    func tick() {}
    func endTurn() {}
    func abandon() {}
}

private final class NoteSession: ClientSession {
    private let link: ClientLink
    private var ready: [StoredBytes] = []

    init(_ link: ClientLink) { self.link = link }

    func receive(_ frame: ByteSlice) {
        let words = frame.text.split(separator: " ").map(String.init)
        switch words.first {
        case "create" where words.count == 2: link.hub.dispatch(NoteCreation(link, frame, topic: words[1], self))
        case "list": answer(link.hub.broker.topics.map(\.name).sorted().joined(separator: " "))
        default: link.close(reason: "unknown request '\(frame.text)'")
        }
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
    func onEnd() {}
}

private final class NoteCreation: LeaderRequest {
    let link: ClientLink
    let frame: ByteSlice
    let deadline: Instant
    let leaderDeadline: Instant
    private let topic: String
    private let session: NoteSession

    init(_ link: ClientLink, _ frame: ByteSlice, topic: String, _ session: NoteSession) {
        self.link = link
        self.frame = frame
        self.topic = topic
        self.session = session
        deadline = link.hub.now + .seconds(5)
        leaderDeadline = link.hub.now + .seconds(1)
    }

    func run() {
        let command = Command.topics(.create(
            name: topic, id: TopicID(high: 1, low: UInt64(topic.utf8.count)), partitionCount: 1, configs: []))
        link.hub.propose([command]) { [session] outcomes in
            guard case .applied(.topicCreated) = outcomes[0] else { return session.answer("topic not created") }
            session.answer("created")
        }
    }

    func refuse(_ reason: LeaderRefusal) { session.answer("\(reason)") }
    func answer(relayed reply: ByteSlice) { session.answer("relayed " + reply.text.filter { $0 != "\n" }) }
}
