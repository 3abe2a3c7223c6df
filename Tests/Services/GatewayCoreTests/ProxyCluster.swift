import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastLeaderProxy
import HoldfastLogStore
import HoldfastNode
import HoldfastOperations
import HoldfastPorts
import HoldfastRecords
import HoldfastTestGateways
import Testing

extension GatewayHub {
    /// The node's own grant for a topic, which need not exist.
    func nodeGrant(_ operation: AclOperation, _ topic: ByteString = "t") -> Grant {
        authorizer.nodePermissions.grant(operation, .topic, topic)!
    }

    /// Permissions of a client without a connection.
    func clientPermissions(_ principal: Principal = .anonymous) -> Permissions {
        authorizer.permissions(
            of: ClientIdentity(principal: principal, host: "h", listener: ClientListener(name: "proxy")))
    }
}

/// Call and notification with one text. The leader's handler records it, and responds with its node id.
struct Note: LeaderCall, LeaderNotification {
    typealias Response = UInt32
    static let id: CallID = 900
    static let level = ClusterLevel.first
    let text: String

    init(_ text: String) { self.text = text }
    init(from reader: inout ByteReader) throws(DecodeError) { text = try reader.read() }
    func encode(into writer: inout ByteWriter) { writer.write(text) }
}

/// Call of a later build.
struct LaterCall: LeaderCall {
    typealias Response = EmptyResponse
    static let id: CallID = 901
    static let level = ClusterLevel(ClusterLevel.highest.number + 1, revision: 0)

    init() {}
    init(from reader: inout ByteReader) {}
    func encode(into writer: inout ByteWriter) {}
}

/// Gateway that records the events of its node's proxy. Its sessions append each frame to the topic "t".
final class ProxyGateway: Gateway {
    var events: [String] = []
    var hasWaitingReaders = false
    /// Whether the handler of `Note` responds.
    var responds = true

    init(_ hub: GatewayHub) {
        hub.add(self)
        hub.proxy.observe(Note.self) { [unowned self] in events.append("notification \($0.text)") }
        hub.proxy.serve(Note.self) { [unowned self, unowned hub] note, _, respond in
            events.append(note.text)
            if responds { respond(.success(hub.replica.node.rawValue)) }
        }
    }

    var descriptor: GatewayDescriptor { GatewayDescriptor(name: "proxy") }
    var protocolID: ProtocolID { ProtocolID(rawValue: 202) }
    var listeners: [ClientListener] { [ClientListener(name: "proxy")] }
    func makeSession(_ link: ClientLink) -> any ClientSession { Session(link) }
    func onProxyConnected() { events.append("connected") }
    func onProxyClosed(_ session: CallingNode) { events.append("closed \(session.node)") }

    private final class Session: ClientSession {
        private unowned let hub: GatewayHub
        private let quotaUsage: QuotaUsage
        private let permissions: Permissions

        init(_ link: ClientLink) { (hub, quotaUsage, permissions) = (link.hub, link.quotaUsage, link.permissions) }

        func receive(_ frame: ByteSlice) {
            let key = PartitionKey(topic: hub.broker.topicNumber(named: "t") ?? 0, partition: 0)
            let record = NewRecord(value: frame, timestamp: -1)
            guard let grant = permissions.grant(.write, .topic, "t") else { return }
            hub.proxy.append([record], to: key, with: grant, deadline: .distantFuture) { _ in }
        }

        var backlog: SessionBacklog { SessionBacklog(isFull: hub.proxy.isFull(for: quotaUsage)) }
        func sendReady() {}
        func onSent() {}
        func onEnd() {}
    }
}

/// Three simulated nodes with a `ProxyGateway` each, and the topic "t".
final class ProxyCluster {
    let cluster: SimulatedCluster
    private let settings: GatewaySettings
    private var gateways: [NodeID: ProxyGateway] = [:]
    private(set) var key = PartitionKey(topic: 0, partition: 0)
    /// Result of each append by its text: the offset, or the error.
    private(set) var results: [String: Result<Int64, OperationError>] = [:]

    init(
        configs: [ByteString: String] = [:], settings: GatewaySettings = GatewaySettings(),
        node change: (inout NodeSettings) -> Void = { _ in }
    ) throws {
        var node = NodeSettings()
        node.log.segmentBytes = 64 << 10
        change(&node)
        self.settings = settings
        cluster = try SimulatedCluster(count: 3, seed: 5, settings: node)
        cluster.members.forEach(serve)
        try createTopic(configs: configs.map { ConfigChange(name: $0, value: ByteString($1)) })
    }

    deinit { for member in cluster.members { member.gateways?.abandon() } }

    func createTopic(configs: [ConfigChange] = []) throws {
        let hub = hub(try follower())
        var errors: [OperationError?] = []
        hub.proxy.createTopic(
            "t", partitions: 1, configs: configs, for: hub.authorizer.nodePermissions, deadline: .distantFuture
        ) { errors.append($0) }
        try #require(cluster.run(until: { errors == [nil] }))
        key = PartitionKey(topic: try #require(hub.broker.topicNumber(named: "t")), partition: 0)
    }

    private func serve(_ member: Machine) { gateways[member.id] = member.serve(settings) { ProxyGateway($0) } }

    func restart(_ member: Machine) throws {
        try cluster.start(member)
        serve(member)
    }

    func hub(_ member: Machine) -> GatewayHub { member.gateways! }
    func gateway(_ member: Machine) -> ProxyGateway { gateways[member.id]! }

    func leader() throws -> Machine {
        _ = cluster.run(until: { cluster.leader != nil })
        return try #require(cluster.leader)
    }

    func follower() throws -> Machine {
        let leader = try leader()
        return try #require(cluster.members.first { $0 !== leader && $0.node != nil })
    }

    func setLinks(of member: Machine, up: Bool) {
        for other in cluster.members where other !== member { cluster.network.setLink(member.id, other.id, up: up) }
    }

    /// Appends one record for each text, each as an append of its own. Without a timeout, they have no deadline.
    func append(_ texts: String..., at member: Machine, timeout: Int? = 2_000, hasKey: Bool = true) {
        let hub = hub(member)
        for text in texts {
            let value = ByteSlice(utf8: text)
            let record = NewRecord(key: hasKey ? value : nil, value: value, timestamp: hub.node.clock.wallMilliseconds)
            let deadline = timeout.map { hub.now + .milliseconds($0) } ?? .distantFuture
            hub.proxy.append([record], to: key, with: hub.nodeGrant(.write), deadline: deadline) { [unowned self] in
                #expect(results.updateValue($0.map(\.baseOffset), forKey: text) == nil)
            }
        }
    }

    /// Waits until the append of `text` has its result.
    @discardableResult func result(_ text: String) throws -> Result<Int64, OperationError> {
        _ = cluster.run(until: { results[text] != nil })
        return try #require(results[text])
    }

    /// Texts in the partition. Checks that each successful append has the offset of its text.
    func stored() throws -> [String] {
        let hub = hub(try leader())
        var texts: [String] = []
        while texts.count < hub.broker.partition(key)?.endOffset ?? 0 {
            var fetched: Result<FetchedRecords, OperationError>?
            hub.partitions.read(
                key, from: Int64(texts.count), maximumBytes: 1 << 20, isolation: .readCommitted,
                with: hub.nodeGrant(.read), waitingUntil: .zero,
                in: WatchSet()
            ) { fetched = $0 }
            cluster.settle()
            for batch in try #require(fetched).get().batches {
                var records = try RecordBatch.records(of: batch)
                while let record = try records.next() { texts.append(record.value?.text ?? "") }
            }
        }
        for case (let text, .success(let offset)) in results { #expect(texts.firstIndex(of: text) == Int(offset)) }
        return texts
    }
}
