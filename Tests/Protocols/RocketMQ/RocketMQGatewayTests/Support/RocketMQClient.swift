import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode
import HoldfastPorts
import HoldfastRocketMQWire
import HoldfastTestGateways
import HoldfastTestSupport

@testable import HoldfastRocketMQGateway

/// A connection in memory, and a client that sends and reads exactly what a test says.
final class RocketMQClient: ClientConnection {
    let cluster: RocketMQCluster
    let gateway: RocketMQGateway
    let clientHost: ByteString
    weak var link: ClientLink?
    var queuedBytes = 0
    var hasUnreadInput = false
    var hasClientClosed = false
    private(set) var isReading = true
    private(set) var closeReason: String?
    /// Frames that wait because the gateway does not read.
    private var unread = Deque<ByteSlice>()
    private var input = FrameAssembler(maximumFrame: RemotingCommand.maximumFrameBytes)
    private var received: [RemotingCommand] = []
    private var lastOpaque: Int32 = 0

    init(_ cluster: RocketMQCluster, _ gateway: RocketMQGateway, host: ByteString) {
        (self.cluster, self.gateway, clientHost) = (cluster, gateway, host)
    }

    func send(_ pieces: [StoredBytes]) { for case .memory(let slice) in pieces { input.append(slice) } }
    func close(reason: String) { closeReason = reason }

    func setReading(_ enabled: Bool) {
        isReading = enabled
        while isReading, let link, let frame = unread.popFirst() { link.receive(frame) }
    }

    func disconnect() { if let link { gateway.hub.close(link) } }

    /// Delivers a frame without its length prefix. The cluster does not run.
    func deliver(_ frame: ByteSlice) {
        unread.append(frame)
        setReading(isReading)
    }

    /// Sends a request, and returns its `opaque`. The cluster does not run.
    @discardableResult func post(_ request: RemotingCommand) -> Int32 {
        var request = request
        lastOpaque += 1
        request.opaque = lastOpaque
        deliver(request.encoded.dropFirst(4))
        return lastOpaque
    }

    /// Takes what a gRPC session has sent so far.
    func takeOutputs() throws -> [CallOutput] {
        var outputs: [CallOutput] = []
        while let frame = try input.next() { outputs.append(try CallOutput(frame: frame)) }
        return outputs
    }

    /// Like `takeOutputs`; returns only the messages.
    func takeMessages() throws -> [ProtobufMessage] {
        try takeOutputs().flatMap { try $0.messages() }.map(ProtobufMessage.init)
    }

    /// Takes those of the node's commands so far for which `isWanted` is true.
    func take(where isWanted: (RemotingCommand) -> Bool = { _ in true }) throws -> [RemotingCommand] {
        while let frame = try input.next() { received.append(try RemotingCommand(frame: frame)) }
        defer { received.removeAll(where: isWanted) }
        return received.filter(isWanted)
    }

    /// Runs the cluster until the response to a request has come.
    func response(to opaque: Int32, withinMilliseconds limit: Int = 5000) throws -> RemotingCommand {
        cluster.nodes.settle()
        for _ in 0...limit / 10 {
            if let response = try take(where: { $0.isResponse && $0.opaque == opaque }).first { return response }
            cluster.run(milliseconds: 10)
        }
        throw TestError("request \(opaque) has no response")
    }

    @discardableResult func call(_ request: RemotingCommand) throws -> RemotingCommand {
        try response(to: post(request))
    }

    /// Like `call`; returns only the response's code.
    func code(_ request: RemotingCommand) throws -> ResponseCode? { try call(request).responseCode }
}

extension RemotingCommand {
    /// A send like that of a Java producer. `change` may set any field.
    static func send(
        _ body: String, to topic: ByteString = "t", _ properties: KeyValuePairs<String, String> = [:],
        isOneway: Bool = false, change: (inout SendRequest) -> Void = { _ in }
    ) -> RemotingCommand {
        send(bytes: ByteSlice(utf8: body), to: topic, properties, isOneway: isOneway, change: change)
    }

    static func send(
        bytes: ByteSlice, to topic: ByteString = "t", _ properties: KeyValuePairs<String, String> = [:],
        isOneway: Bool = false, change: (inout SendRequest) -> Void = { _ in }
    ) -> RemotingCommand {
        var (header, list) = (SendRequest(), PropertyWriter())
        for (name, value) in properties { list.add(ByteString(name), value) }
        (header.topic, header.properties, header.bornTimestamp) = (topic, list.finish(), 1_699_999_999_000)
        (header.producerGroup, header.defaultTopic) = (ByteSlice(utf8: "p"), ByteSlice(utf8: "TBW102"))
        change(&header)
        return RemotingCommand(header.code, isOneway: isOneway, fields: header.fields, body: bytes)
    }

    static func route(_ topic: ByteString) -> RemotingCommand {
        RemotingCommand(.getRouteInfoByTopic, fields: TopicRequest(topic: topic).fields)
    }
}
