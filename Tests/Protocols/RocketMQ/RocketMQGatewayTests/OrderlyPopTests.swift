import HoldfastBytes
import HoldfastCompression
import HoldfastRocketMQWire
import HoldfastTestGateways
import HoldfastTestSupport
import HoldfastTestTiers
import Testing

@testable import HoldfastRocketMQGateway

/// Orderly POP, batch acknowledgements and notifications of the group "g", at a follower. Neither the group nor the
/// topic "t" has a setting for order.
struct OrderlyPopTests {
    private let cluster: RocketMQCluster
    private let client: RocketMQClient

    init() throws {
        let cluster = try RocketMQCluster()
        (self.cluster, client) = (cluster, try cluster.connect())
    }

    private func send(_ bodies: String..., partition: Int32 = 0) throws {
        for body in bodies { try client.call(.send(body) { $0.partition = partition }) }
    }

    private func pop(
        _ count: Int32 = 32, isOrdered: Bool = true, attempt: String = "", invisible: Int64 = 60_000,
        wait: Int64 = 200, by other: RocketMQClient? = nil
    ) throws -> [StoredMessage] {
        var header = PopRequest()
        (header.group, header.topic, header.maxMessages, header.isOrdered) = ("g", "t", count, isOrdered)
        (header.invisibleMilliseconds, header.waitMilliseconds) = (invisible, wait)
        header.attemptID = ByteSlice(utf8: attempt)
        let response = try (other ?? client).call(RemotingCommand(.popMessage, fields: header.fields))
        #expect(response.responseCode == .success || response.responseCode == .pollingTimeout)
        return try response.pulled
    }

    /// The bodies, each with its retry count.
    private func text(_ messages: [StoredMessage]) -> String {
        messages.map { "\($0.body.text)\($0.reconsumeTimes)" }.joined(separator: " ")
    }

    /// Acknowledges a message, or with `invisible` changes its invisible time.
    private func ack(_ message: StoredMessage, invisible: Int64? = nil) throws -> ResponseCode? {
        try settle(message, receipt: receipt(of: message), invisible: invisible).responseCode
    }

    private func receipt(of message: StoredMessage) -> ByteString { ByteString(message.properties["POP_CK"] ?? .empty) }

    private func settle(_ message: StoredMessage, receipt: ByteString, invisible: Int64? = nil) throws
        -> RemotingCommand
    {
        var header = PopAckRequest()
        (header.group, header.topic, header.partition, header.offset) = ("g", "t", message.partition, message.offset)
        (header.receipt, header.invisibleMilliseconds) = (ByteSlice(receipt), invisible)
        let code: RequestCode = invisible == nil ? .ackMessage : .changeInvisibleTime
        return try client.call(RemotingCommand(code, fields: header.fields))
    }

    /// Changes the invisible time. Returns the receipt that Java derives from the response.
    private func change(_ message: StoredMessage, receipt old: ByteString? = nil, to time: Int64) throws -> ByteString {
        let response = try settle(message, receipt: old ?? receipt(of: message), invisible: time)
        let code = response.responseCode
        try #require(code == .success)
        let popTime: Int64 = try response.fields.required("popTime")
        let invisible: Int64 = try response.fields.required("invisibleTime")
        let mark: Int32 = try response.fields.required("reviveQid")
        return "\(message.offset) \(popTime) \(invisible) \(mark) 0 holdfast-0 \(message.partition) \(message.offset)"
    }

    private func ack(batch messages: [StoredMessage]) throws -> ResponseCode? {
        try client.code(.batchAck(messages.map(receipt(of:)), group: "g", topic: "t"))
    }

    private func notification(isOrdered: Bool = true, attempt: String = "", wait: Int64 = 0) -> Int32 {
        var header = NotificationRequest()
        (header.group, header.topic, header.isOrdered, header.waitMilliseconds) = ("g", "t", isOrdered, wait)
        header.attemptID = ByteSlice(utf8: attempt)
        return client.post(RemotingCommand(.notification, fields: header.fields))
    }

    private func hasMessages(_ request: Int32) throws -> Bool {
        try client.response(to: request).fields.required("hasMsg")
    }

    @Test func laterMessagesWaitForTheHeldOne() throws {
        try send("a", "b")
        let first = try pop(1)
        try #require(text(first) == "a0")
        #expect(try pop().isEmpty)
        #expect(try ack(first[0]) == .success)
        #expect(try text(pop()) == "b0")
    }

    @Test(.slow) func aRepeatedAttemptGetsTheSameMessagesAtAnyNode() throws {
        try send("a")
        let other = try cluster.connect(to: cluster.leader)
        #expect(try text(pop(attempt: "1", invisible: 1_000)) == "a0")
        #expect(try text(pop(attempt: "1", invisible: 1_000, by: other)) == "a0")
        #expect(try pop(attempt: "2").isEmpty)
        #expect(try text(pop(attempt: "2", wait: 3_000)) == "a1")
    }

    @Test(.slow) func messagesAfterAFailedOneComeAgainAfterIt() throws {
        try send("a", "b", "c", "d")
        let first = try pop(3)
        try #require(text(first) == "a0 b0 c0")
        #expect(
            try [ack(first[0]), ack(first[1], invisible: 1_000), ack(first[2])] == [.success, .success, .noMessage])
        #expect(try pop().isEmpty)
        let second = try pop(wait: 3_000)
        #expect(text(second) == "b1 c1 d0")
        // Without a failure, acknowledgements count in any order.
        for message in second.reversed() { #expect(try ack(message) == .success) }
    }

    @Test(.slow, arguments: [false, true]) func aBatchSettlesExactlyItsMessages(isOrdered: Bool) throws {
        try cluster.append(kafka: .batch((0..<70).map { "m\($0)-" }))
        try send("other", partition: 1)
        var held: [StoredMessage] = []
        for _ in 0..<2 { held += try pop(100, isOrdered: isOrdered, invisible: 2_000) }
        try #require(held.count == 71)
        #expect(try ack(batch: held.filter { $0.offset != 65 }) == .success)
        let again = try pop(isOrdered: isOrdered, wait: 4_000)
        #expect(text(again) == "m65-1")
        #expect(try [ack(batch: held), ack(batch: again)] == [.noMessage, .success])
    }

    @Test(.slow, arguments: [false, true]) func aDerivedReceiptSettlesItsMessage(isOrdered: Bool) throws {
        try send("a", "b", "c")
        let held = try pop(isOrdered: isOrdered)
        try #require(text(held) == "a0 b0 c0")
        var derived: [ByteString] = []
        for message in held { derived.append(try change(message, receipt: change(message, to: 60_000), to: 2_000)) }
        #expect(try settle(held[0], receipt: derived[0]).responseCode == .success)
        #expect(try client.code(.batchAck([derived[1]], group: "g", topic: "t")) == .success)
        #expect(try text(pop(isOrdered: isOrdered, wait: 4_000)) == "c1")
        // The new delivery has ended the derived receipt.
        #expect(try settle(held[2], receipt: derived[2]).responseCode == .noMessage)
    }

    @Test func aDerivedReceiptKeepsTheOrder() throws {
        try send("a", "b")
        let held = try pop()
        try #require(text(held) == "a0 b0")
        let derived = try held.map { try change($0, to: 60_000) }
        #expect(try settle(held[1], receipt: derived[1]).responseCode == .noMessage)
    }

    @Test func onlyALargeBodyThatCameCompressedLeavesCompressed() throws {
        let large = String(repeating: "x", count: 8_000)
        for body in [large, "small"] {
            try client.call(.send(bytes: Zlib.compress(ByteSlice(utf8: body))) { $0.systemFlags = .zlib })
        }
        try send(large)
        let held = try pop()
        let codecs = held.map(\.systemFlags.codec)
        try #require(codecs == [.zlib, SystemFlags.Codec.none, SystemFlags.Codec.none])
        let bodies = [
            try DeflateBlocks.decompress(held[0].body, limit: 8_000).plain.text, held[1].body.text, held[2].body.text,
        ]
        let areIntact = bodies == [large, "small", large]
        let haveChecksums = held.allSatisfy { $0.bodyCRC == Zlib.crc32($0.body) & 0x7fff_ffff }
        #expect(areIntact && haveChecksums)
    }

    @Test func aMalformedOrHugeBatchIsRefused() throws {
        let codes = try ["AQ==", "?", String(repeating: "/", count: 200)].map { bits in
            let ack = #"{"b":"\#(bits)","c":"g","t":"t","q":0,"r":"0","so":\#(Int64.max)}"#
            return try client.code(RemotingCommand(.batchAckMessage, body: ByteSlice(utf8: #"{"acks":[\#(ack)]}"#)))
        }
        #expect(codes == [.noMessage, .systemError, .systemError])
    }

    @Test(.slow) func aNotificationTellsWhetherAPopWouldGetAMessage() throws {
        #expect(try !hasMessages(notification()))
        let waiting = notification(wait: 60_000)
        cluster.settle()
        try send("a", "b")
        #expect(try hasMessages(waiting))
        #expect(try text(pop(1, attempt: "1", invisible: 2_000)) == "a0")
        let asked = [notification(attempt: "1"), notification(attempt: "2"), notification(isOrdered: false)]
        #expect(try asked.map(hasMessages) == [true, false, true])
        #expect(try hasMessages(notification(attempt: "2", wait: 60_000)))
        #expect(try text(pop(wait: 1_000)) == "a1 b0")
    }
}
