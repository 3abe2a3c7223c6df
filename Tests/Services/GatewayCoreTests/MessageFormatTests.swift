import HoldfastBroker
import HoldfastBytes
import HoldfastTestSupport
import Testing

@testable import HoldfastGatewayCore
@testable import HoldfastKafkaGateway
@testable import HoldfastLeaderProxy
@testable import HoldfastQueueSessions
@testable import HoldfastRocketMQGateway

/// Golden samples of all that the gateways of two nodes exchange. A line has a format, bytes and the decoded value.
struct MessageFormatTests {
    private static var formats: [MessageFormat] {
        let calls: [any LeaderCall.Type] = [
            AllocateProducerCall.self, AppliedIndexCall.self, CancelTakeCall.self, CompleteCredentialsCall.self,
            ConsumerAnswerCall.self, CopiesCall.self, DeclareInternalCall.self, FollowerReadsCall.self, NameQuery.self,
            ProducerGroupsCall.self, RecordGroupsCall.self, ReportClientsCall.self, ReportFlowsCall.self,
            SumFlowsCall.self,
            TopicExistsCall.self, UndeliveredCheckCall.self,
        ]
        let clientCalls: [any ClientCall.Type] = [
            AddSourcesCall.self, AdminChangeCall.self, AskConsumerCall.self, CommitOffsetsCall.self,
            CreateTopicCall.self, EndHalfMessageCall.self, FindOffsetCall.self, ListConnectionsCall.self,
            ListMembersCall.self, ListProducersCall.self, LockCall.self, OffsetReset.self, SetOrderCall.self,
            SettleCall.self, SubscribeAtOldestCall.self, TakeCall.self,
        ]
        let others: [any BinaryCodable.Type] = [
            AskConsumerNotification.self, CheckNotification.self, MembersChangedNotification.self, SessionCommand.self,
            ChannelOperation.self, QueueRequest.self, SessionEvent.self,
        ]
        func formats<Call: LeaderCall>(_ call: Call.Type) -> [MessageFormat] {
            [MessageFormat(call), MessageFormat(Call.Response.self, name: "\(call).Response")]
        }
        func formats<Call: ClientCall>(ofClient call: Call.Type) -> [MessageFormat] {
            [MessageFormat(call), MessageFormat(Call.Response.self, name: "\(call).Response")]
        }
        func format<Value: BinaryCodable>(_ type: Value.Type) -> MessageFormat { MessageFormat(type) }
        let identified = MessageFormat(IdentifiedCall<ListMembersCall>.self, name: "IdentifiedCall")
        return calls.flatMap { formats($0) } + clientCalls.flatMap { formats(ofClient: $0) }
            + others.map { format($0) } + [identified, proxyMessage]
    }

    private static var proxyMessage: MessageFormat {
        MessageFormat(name: "ProxyMessage") { bytes, level throws(DecodeError) in
            var marked = ByteWriter()
            marked.beginMessage(at: level)
            marked.bytes(bytes)
            let message = try ProxyMessage(decoding: marked.finish())
            var writer = ByteWriter(level: level)
            message.encodeHead(into: &writer)
            writer.bytes(message.payload ?? .empty)
            return (message, writer.finish())
        }
    }

    @Test(arguments: FormatFiles.levels) func messagesKeepTheirLayout(_ level: ClusterLevel) throws {
        let formats = Self.formats
        let lines = try FormatFiles.lines("messages", at: level) { formats.flatMap { $0.sampleLines(at: level) } }
        for format in formats {
            let samples = lines.filter { $0.hasPrefix(format.name + " ") }
            #expect(!samples.isEmpty || level != .highest, "no level has \(format.name); see Formats.md")
            for sample in samples {
                let digits = Array(sample.split(separator: " ")[1].dropFirst(2))
                let bytes = stride(from: 0, to: digits.count, by: 2).compactMap {
                    UInt8(String(digits[$0...$0 + 1]), radix: 16)
                }
                let present = try format.line(of: ByteSlice(bytes), at: level)
                #expect(level == .highest ? present == sample : Self.line(present, hasValuesOf: sample), "\(sample)")
            }
        }
    }

    /// Whether `line` has the bytes and the values of an `earlier` line, in order. Later levels add fields.
    private static func line(_ line: String, hasValuesOf earlier: String) -> Bool {
        func values(_ text: String) -> [Substring] { text.split { " (),".contains($0) }.filter { !$0.hasSuffix(":") } }
        var missing = values(earlier)[...]
        for value in values(line) where value == missing.first { missing.removeFirst() }
        return missing.isEmpty
    }
}

/// A decoder and its encoder. It finds its own samples, so they cover fields and cases that are added later.
private struct MessageFormat {
    typealias Coder = (ByteSlice, ClusterLevel) throws(DecodeError) -> (value: Any, encoded: ByteSlice)

    /// First bytes of the formats that begin with a constant, which no search would find.
    private static let magicNumbers = ["NameQuery.Response": "HFN1"]

    let name: String
    let recode: Coder

    /// A line for each sample that has an enum case or a field that the earlier ones lack.
    func sampleLines(at level: ClusterLevel) -> [String] {
        var random = SplitMix64(seed: 1)
        var seen: Set<String> = []
        var lines: [String] = []
        for _ in 0..<3_000 {
            guard let (value, bytes) = sample(&random, at: level) else { continue }
            var parts: Set<String> = [""]
            let text = Self.describe(value, parts: &parts)
            if !parts.isSubset(of: seen) { lines.append(line(bytes, text)) }
            seen.formUnion(parts)
        }
        return lines
    }

    func line(of bytes: ByteSlice, at level: ClusterLevel) throws -> String {
        var parts: Set<String> = []
        let (value, encoded) = try recode(bytes, level)
        return line(encoded, Self.describe(value, parts: &parts))
    }

    private func line(_ bytes: ByteSlice, _ text: String) -> String { "\(name) 0x\(Self.hex(bytes)) \(text)" }

    /// Gives the decoder the fields that it asks for, one by one. A refused field is drawn again.
    private func sample(_ random: inout SplitMix64, at level: ClusterLevel) -> (value: Any, bytes: ByteSlice)? {
        var fields = [Array(Self.magicNumbers[name, default: ""].utf8)]
        for _ in 0..<200 {
            let bytes = ByteSlice(Array(fields.joined()))
            do {
                let (value, encoded) = try recode(bytes, level)
                return encoded == bytes ? (value, bytes) : nil
            } catch {
                switch error {
                case .truncated(_, let needed, let available) where needed - available <= 64:
                    fields.append(Self.field(ofSize: needed - available, &random))
                // The decoder of a list may check the size of its elements in advance. Zeros are valid for most fields.
                case .badLength: fields.append([0])
                default: if fields.popLast() == nil { return nil }
                }
            }
        }
        return nil
    }

    /// A flag or a code for one byte, a count for four, letters for an odd size, and otherwise a number.
    private static func field(ofSize size: Int, _ random: inout SplitMix64) -> [UInt8] {
        let number =
            size == 4 ? random.below(3) : size == 1 && random.below(2) == 0 ? random.below(2) : random.below(64)
        guard [1, 2, 4, 8].contains(size) else { return (0..<size).map { _ in UInt8(97 + random.below(26)) } }
        return [UInt8](repeating: 0, count: size - 1) + [UInt8(number)]
    }

    /// Describes `value` by its stored properties, and adds the names of its fields and cases to `parts`.
    private static func describe(_ value: Any, parts: inout Set<String>) -> String {
        if let bytes = value as? ByteSlice { return "0x" + hex(bytes) }
        if let text = value as? ByteString { return "0x" + hex(ByteSlice(text)) }
        if let text = value as? String { return "0x" + hex(ByteSlice(utf8: text)) }
        let mirror = Mirror(reflecting: value)
        var children: [String] = []
        for (label, child) in mirror.children {
            parts.insert("\(mirror.subjectType).\(label ?? "")")
            children.append((label.map { $0 + ": " } ?? "") + describe(child, parts: &parts))
        }
        if mirror.displayStyle == .set || mirror.displayStyle == .dictionary { children.sort() }
        guard children.isEmpty, mirror.displayStyle == nil || mirror.displayStyle == .enum else {
            return "(" + children.joined(separator: ", ") + ")"
        }
        if mirror.displayStyle == .enum { parts.insert("\(mirror.subjectType).\(value)") }
        return "\(value)"
    }

    private static func hex(_ bytes: ByteSlice) -> String {
        bytes.array.map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined()
    }
}

extension MessageFormat {
    init<Value: BinaryCodable>(_ type: Value.Type, name: String? = nil) {
        self.init(name: name ?? "\(type)") { bytes, level throws(DecodeError) in
            var reader = ByteReader(bytes, level: level)
            let value = try Value(from: &reader)
            return (value, value.proxyPayload(at: level).bytes)
        }
    }
}
