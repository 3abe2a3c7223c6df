import HoldfastBroker
import HoldfastBytes
import HoldfastDigests
import HoldfastGatewayCore
import HoldfastNode
import HoldfastRocketMQWire
import HoldfastTestTiers
import Testing

@testable import HoldfastRocketMQGateway

/// The cases that need a simulated clock or another host. cluster/tests has the others.
@Suite struct GRPCTests {
    @Test(.slow) func aMessageIsRenewedUntilItsConsumerFallsSilent() throws {
        let cluster = try RocketMQCluster(count: 1)
        let holder = try cluster.connectGRPC()
        var codes = [try holder.code(.sendMessage), try holder.code(.receiveMessage)]
        for _ in 0..<4 {
            cluster.run(milliseconds: 20_000)
            _ = try holder.code(.heartbeat)
        }
        let other = try cluster.connectGRPC()
        codes.append(try other.code(.receiveMessage))
        cluster.run(milliseconds: 62_000)
        codes.append(try other.code(.receiveMessage))
        #expect(codes == [.ok, .ok, .messageNotFound, .ok])
    }

    /// The simulated clock begins at 2023-11-14T22:13:20Z.
    private func signedHeaders(_ cluster: RocketMQCluster, date: String = "20231114T221320Z") throws -> CallHeaders {
        let secret = ByteSlice(utf8: "secret")
        try cluster.apply(.access(.setAccessKey(user: "ann", secret: secret)))
        var headers = CallHeaders()
        headers[.date] = ByteString(date)
        let signature = Digest.sha1.authenticate(ByteSlice(utf8: date), key: secret).upperHex.text
        headers[.authorization] = "MQv2-HMAC-SHA1 Credential=ann, Signature=\(signature)"
        return headers
    }

    @Test func theHeadersOfAnIncompleteCallLogItsClientIn() throws {
        let cluster = try RocketMQCluster(count: 1)
        var headers = try signedHeaders(cluster)
        headers[.path] = GRPCMethod.sendMessage.path
        let client = try cluster.connectGRPC(needsAuthentication: true)
        client.deliver(CallInput(.login, stream: 1, headers: headers).frame)
        cluster.settle()
        #expect(try client.link?.quotaUsage.owner == .user("ann") && client.takeMessages().isEmpty)
        #expect(try client.code(.sendMessage, headers: headers) == .ok)

        headers[.date] = "20231114T221321Z"
        let forger = try cluster.connectGRPC(needsAuthentication: true)
        forger.deliver(CallInput(.login, stream: 1, headers: headers).frame)
        cluster.run(milliseconds: 500)
        #expect(try GRPCCode(rawValue: forger.takeMessages().first?.message(1).integer(1) ?? 0) == .unauthorized)
    }

    @Test func aClientOfAnotherHostLogsInOnlyWithTLS() throws {
        let cluster = try RocketMQCluster(count: 1)
        let headers = try signedHeaders(cluster)
        let codes = try [RocketMQListener.plain, .tls].map {
            try cluster.connectGRPC(from: "10.0.0.1", by: $0, needsAuthentication: true).code(
                .sendMessage, headers: headers)
        }
        #expect(codes == [.unauthorized, .ok])
    }

    @Test(
        .slow,
        arguments: [
            ("20231115T121320Z", true), ("20231114T101320Z", true), ("20231115T131320Z", false),
            ("20231113T221320Z", false), ("99991231T235959Z", false), ("20231114T221320", false),
        ])
    func aSignatureCountsOnlyNearTheClockOfSomeTimeZone(date: String, isAccepted: Bool) throws {
        let cluster = try RocketMQCluster(count: 1)
        let headers = try signedHeaders(cluster, date: date)
        let code = try cluster.connectGRPC(needsAuthentication: true).code(.sendMessage, headers: headers)
        #expect(code == (isAccepted ? .ok : .unauthorized))
    }

    @Test(arguments: ["20231114T221320Z", "2023-11-15T06:13:20.123456789+08:00", "2023-11-14T18:43:20-03:30"])
    func datesOfAllClientsAreRead(date: String) {
        var headers = CallHeaders()
        headers[.date] = ByteString(date)
        #expect(headers.signedMilliseconds == 1_700_000_000_000)
    }

    @Test(.slow) func aStreamOutlivesItsSignature() throws {
        let cluster = try RocketMQCluster(count: 1)
        // This signature expires one minute after the start.
        let headers = try signedHeaders(cluster, date: "20231114T075920Z")
        let client = try cluster.connectGRPC(needsAuthentication: true)
        var codes = [try client.code(.telemetry, headers: headers)]
        for _ in 0..<4 {
            cluster.run(milliseconds: 20_000)
            client.deliver(CallInput(.message, stream: 1, message: GRPCMethod.telemetry.sample).frame)
            cluster.run(milliseconds: 500)
            codes.append(GRPCCode(rawValue: try client.takeMessages().last?.message(1).integer(1) ?? 0))
        }
        codes.append(try cluster.connectGRPC(needsAuthentication: true).code(.sendMessage, headers: headers))
        #expect(codes == [.ok, .ok, .ok, .ok, .ok, .unauthorized])
    }
}
