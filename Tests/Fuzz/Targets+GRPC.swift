import HoldfastBytes
import HoldfastRocketMQWire
import HoldfastTestSupport

@testable import HoldfastRocketMQGateway

extension FuzzTarget {
    static let protobuf = FuzzTarget(
        "protobuf", "protobuf and the headers of gRPC calls; a message that decodes survives encoding",
        seeds: { GRPCMethod.allCases.map(\.sample) + [ByteSlice(utf8: "Credential=a/b, Signature=c")] },
        run: { input in
            var headers = CallHeaders()
            (headers[.timeout], headers[.authorization], headers[.date]) = (
                ByteString(input), ByteString(input), "20260101T000000Z"
            )
            _ = (headers.timeout, headers.credential)
            headers[.date] = ByteString(input)
            _ = headers.signedMilliseconds
            guard let sent = accepted({ try GRPCMessage(ProtobufMessage(input).message(1)) }),
                sent.properties.bytes.count < ProtobufMessage.maximumFields
            else { return }
            let stored = StoredMessage(
                topic: sent.topic, partition: 0, offset: 0, locator: 0, body: sent.body, bodyCRC: 0,
                properties: sent.properties)
            let encoded = ProtobufWriter.encode { stored.encode(into: &$0, digest: .empty, delivery: nil) }
            let copy = try GRPCMessage(ProtobufMessage(encoded))
            require(copy.id == sent.id && copy.body == sent.body, "id and body survive")
            require(copy.group == sent.group && copy.isHalf == sent.isHalf, "no property changes the type")
        })

    /// Input: a list of events. Each is a byte for client, kind and stream, a byte for the method, and counted bytes.
    static let grpcCalls = FuzzTarget(
        "grpc-calls", "whole gRPC calls: the node serves other clients, and forgets those that have left",
        budget: .node,
        seeds: {
            let calls = GRPCMethod.allCases.enumerated().map { [ByteSlice([0, UInt8($0)]), $1.sample.counted] }
            return (calls + [Array(calls.joined())]).map { ByteSlice.joined($0) }
        },
        run: { input in
            let cluster = try RocketMQCluster(count: 1, node: { $0.cacheBytes = 4096 })
            let clients = [try cluster.connectGRPC(), try cluster.connectGRPC()]
            var (choices, headers) = (ByteReader(input), CallHeaders())
            while !choices.isAtEnd {
                let (choice, method) = (choices.choice(), choices.choice() % GRPCMethod.allCases.count)
                (headers[.path], headers[.clientID]) = (GRPCMethod.allCases[method].path, "c")
                let (client, kind) = (clients[choice & 1], CallInput.Kind(rawValue: UInt8(choice >> 3 & 3)) ?? .begin)
                let event = CallInput(kind, stream: Int32(choice >> 5), headers: headers, message: choices.counted())
                client.deliver(event.frame)
                if choice & 2 != 0 { client.disconnect() }
                if choice & 4 == 0 { cluster.nodes.settle() }
            }
            cluster.settle()
            // Every response decodes.
            for client in clients { _ = try client.takeMessages() }
            for client in clients { client.disconnect() }
            let other = try cluster.connectGRPC()
            require(try other.code(.sendMessage) == .ok, "a client is served")
            let (gateway, fault) = (other.gateway, cluster.leader.fault)
            require(fault == nil, "no client stops a node: \(String(describing: fault))")
            require(gateway.heldBytes == 0 && gateway.grpc.consumers.waitingCount == 0, "sessions keep nothing")
        })
}
