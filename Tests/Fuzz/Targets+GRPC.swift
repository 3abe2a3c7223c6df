import HoldfastBroker
import HoldfastBytes
import HoldfastDigests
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
    /// The method's top bit makes the event a login. The next bit chooses a third client, which must sign its calls.
    static let grpcCalls = FuzzTarget(
        "grpc-calls", "whole gRPC calls: the node serves other clients, and forgets those that have left",
        budget: .node,
        seeds: {
            let calls = GRPCMethod.allCases.enumerated().map { [ByteSlice([0, UInt8($0)]), $1.sample.counted] }
            let logins: [[ByteSlice]] = [UInt8(0), 1].map { [ByteSlice([$0, 0xC0]), ByteSlice.empty.counted] }
            return (calls + logins + [Array(calls.joined())]).map { ByteSlice.joined($0) }
        },
        run: { input in
            let cluster = try RocketMQCluster(count: 1, node: { $0.cacheBytes = 4096 })
            let clients = try [false, false, true].map { try cluster.connectGRPC(needsAuthentication: $0) }
            var (choices, headers) = (ByteReader(input), CallHeaders())
            // The simulated clock begins at this date.
            let (secret, date) = (ByteSlice(utf8: "secret"), "20231114T221320Z")
            try cluster.apply(.access(.setAccessKey(user: "ann", secret: secret)))
            let signature = Digest.sha1.authenticate(ByteSlice(utf8: date), key: secret).upperHex.text
            headers[.date] = ByteString(date)
            while !choices.isAtEnd {
                let (choice, second) = (choices.choice(), choices.choice())
                let method = (second & 0x3F) % GRPCMethod.allCases.count
                (headers[.path], headers[.clientID]) = (GRPCMethod.allCases[method].path, "c")
                let sent = choice & 1 == 0 ? signature : "0"
                headers[.authorization] = "MQv2-HMAC-SHA1 Credential=ann, Signature=\(sent)"
                let client = clients[second & 0x40 == 0 ? choice & 1 : 2]
                let kind = second & 0x80 == 0 ? CallInput.Kind(rawValue: UInt8(choice >> 3 & 3)) ?? .begin : .login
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
            require(gateway.heldBytes == 0 && gateway.grpc.consumers.pendingCount == 0, "sessions keep nothing")
        })
}
