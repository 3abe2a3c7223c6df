import HoldfastBytes
import HoldfastDigests
import Testing

@testable import HoldfastRocketMQWire

struct CommandTests {
    private func command(fields: String) throws -> RemotingCommand {
        try RemotingCommand(frame: CapturedFrames.frame(#"{"code":310,"extFields":\#(fields)}"#))
    }

    @Test func theSignaturesOfRealClientsCoverTheSignedContent() throws {
        for frame in CapturedFrames.all {
            let command = try RemotingCommand(frame: frame)
            let signature = Digest.sha1.authenticate(command.signedContent(), key: ByteSlice(utf8: "secret"))
            #expect(try command.fields.required("Signature") == Base64.encode(signature))
            #expect(command.language == .cpp && command.version == 63 && !command.isResponse && !command.isOneway)
        }
    }

    @Test func sendsOfRealClientsAreRead() throws {
        let command = try RemotingCommand(frame: CapturedFrames.send)
        let send = try SendRequest(command)
        #expect(command.opaque == 1 && command.body.text == "hello" && send.code == .sendMessage)
        #expect(send.topic == "t" && send.producerGroup.text == "pg" && send.defaultTopic.text == "TBW102")
        #expect(send.bornTimestamp == 1_798_357_958_650 && !send.isBatch && send.maxReconsumeTimes == nil)
        #expect(send.properties.map(\.name.text) == ["KEYS", "TAGS", "UNIQ_KEY", "WAIT"])
        #expect(send.properties["KEYS"]?.text == "k é😀")

        let batch = try RemotingCommand(frame: CapturedFrames.batch)
        let messages = try BatchMessage.list(from: batch.body, limit: 2)
        #expect(try SendRequest(batch).isBatch && messages.map(\.body.text) == ["one", "two"])
        var writer = ByteWriter()
        for message in messages { message.encode(into: &writer) }
        #expect(writer.finish() == batch.body)
        #expect(throws: RocketMQError.self) { try BatchMessage.list(from: batch.body, limit: 1) }
        for length in 0..<batch.body.count where length != batch.body.count / 2 {
            #expect(throws: RocketMQError.self) { try BatchMessage.list(from: batch.body.slice(0, length), limit: 2) }
        }
    }

    @Test func otherRequestsOfRealClientsAreRead() throws {
        let pull = try PullRequest(RemotingCommand(frame: CapturedFrames.pull).fields)
        #expect(pull.group == "g0" && pull.topic == "%RETRY%g0" && pull.flags == [.suspends, .hasSubscription])
        #expect(pull.suspendMilliseconds == 15_000 && pull.subscription == "*" && pull.expressionType == "TAG")
        let end = try EndTransactionRequest(RemotingCommand(frame: CapturedFrames.endTransaction).fields)
        #expect(end.locator == 7 && end.offset == 5 && end.outcome == .commit && !end.isFromCheck)
        let heartbeat = try Heartbeat(body: RemotingCommand(frame: CapturedFrames.heartbeat).body)
        let subscriptions = [("%RETRY%g0", "*"), ("t", "a || b")].map {
            Subscription(topic: $0, expression: $1, version: 1_798_357_958_653)
        }
        #expect(heartbeat.consumers == [.init(group: "g0", subscriptions: subscriptions)])
        #expect(heartbeat.clientID == "8173-127.0.0.1@DEFAULT" && heartbeat.producerGroups == ["pg"])
        #expect(try Heartbeat(body: heartbeat.body) == heartbeat)
    }

    @Test(arguments: [#""BROADCASTING""#, #""BroadCasting""#, "0"])
    func eachSpellingOfAModelIsRead(_ model: String) throws {
        let body = #"{"clientID":"c","withoutSub":true,"consumerDataSet":[{"groupName":"g","messageModel":\#(model)}]}"#
        let heartbeat = try Heartbeat(body: ByteSlice(utf8: body))
        #expect(heartbeat.consumers.map(\.model) == [.broadcasting] && heartbeat.omitsSubscriptions)
    }

    @Test func responsesHaveTheLayoutsThatClientsRead() {
        var request = RemotingCommand(.getMaxOffset, opaque: 7)
        let json =
            #"{"code":22,"flag":1,"language":"OTHER","opaque":7,"version":409,"remark":"\u0022","#
            + #""extFields":{"o":"-5"}}"#
        let response = { request.response(.queryNotFound, remark: "\"", fields: ["o": -5], body: ByteSlice([9])) }
        let length = UInt8(json.utf8.count)
        #expect(response().encoded.array == [0, 0, 0, length + 5, 0, 0, 0, length] + Array(json.utf8) + [9])
        request.format = .binary
        let parts: [[UInt8]] = [
            [0, 0, 0, 36, 1, 0, 0, 31], [0, 22, 7, 1, 153, 0, 0, 0, 7, 0, 0, 0, 1], [0, 0, 0, 1, 34],
            [0, 0, 0, 9, 0, 1, 111, 0, 0, 0, 2, 45, 53], [9],
        ]
        #expect(response().encoded.array == Array(parts.joined()))
    }

    /// Each truncated header is an error. A changed byte is an error or another command, but never a trap.
    @Test(arguments: [RemotingCommand.Format.json, .binary])
    func commandsRoundTrip(_ format: RemotingCommand.Format) throws {
        let fields: HeaderFields = ["all": ByteSlice(0...255), "min": Int64.min, "max": Int64.max, "": ""]
        var command = RemotingCommand(.heartbeat, opaque: -1, isOneway: true, format: format, fields: fields)
        command.remark = "é\n\\"
        #expect(try RemotingCommand(frame: command.encoded.dropFirst(4)) == command)
        #expect(try fields.required("min") == Int64.min && fields.required("max") == Int64.max)
        command.fields = ["a": "\u{1}", "b": 2]
        let good = command.encoded.dropFirst(4).array
        var refused = 0
        for position in 4..<good.count {
            let short = [format.rawValue, 0, 0, UInt8(position - 4)] + good[4..<position]
            #expect(throws: RocketMQError.self) { try RemotingCommand(frame: ByteSlice(short)) }
            for byte in Array("\"\\{".utf8) + [0xff] {
                var bytes = good
                bytes[position] = byte
                do { _ = try RemotingCommand(frame: ByteSlice(bytes)).signedContent() } catch { refused += 1 }
            }
        }
        #expect(refused > 40)
    }

    /// The reader takes eight bytes at a time. Each mark gets each place in such a chunk, also at the header's end.
    @Test(arguments: 0..<18) func stringsOfAnyLengthAreRead(length: Int) throws {
        let text = String(String(repeating: "#]!é[", count: 4).prefix(length))
        let read = try command(fields: #"{"\#(text)":"","a":"\#(text)\"\\\#(text)","b":"\#(text)"}"#)
        #expect(read.fields.all.map(\.value.text) == ["", #"\#(text)"\\#(text)"#, text])
        #expect(read.fields.all.first?.name == ByteString(ByteSlice(utf8: text)))
        #expect(try RemotingCommand(frame: read.encoded.dropFirst(4)) == read)
    }

    /// "B" has the same hash as "b". The signature covers only the first value of a name.
    @Test func aHeaderHasTheFirstValueOfEachName() throws {
        let fields = #"{"B":"x","e":1,"b":"first","f":0,"g":0,"h":0,"b":"second","e":2,"L":5}"#
        let send = try SendRequest(command(fields: fields))
        #expect(send.topic == "first" && send.partition == 1 && send.maxReconsumeTimes == nil)
    }

    @Test func escapesNullsAndUnknownMembersAreRead() throws {
        let fields = #"{ "a" : "\ud83d\ude00\u00E9\/\t\ud83dx", "n":null, "t":true, "a":"2" }, "x":[{"y":"]\""},1]"#
        let read = try command(fields: fields)
        #expect(read.fields["a"]?.text == "😀é/\t?x" && read.fields["n"] == nil)
        #expect(read.signedContent().text == "😀é/\t?xtrue" && read.signedContent(omitting: ["a"]).text == "true")
        #expect(try command(fields: "null").fields == [:])
    }

    @Test(arguments: [
        #"{"a":{}}"#, #"{"a":"\x"}"#, #"{"a":"\u12"}"#, #"{"a":1,}"#, #"{},"opaque":2147483648"#, "{}}",
        "{" + String(repeating: #""a":1,"#, count: 128) + #""a":1}"#,
    ])
    func malformedHeadersAreRefused(_ fields: String) {
        #expect(throws: RocketMQError.self) { try command(fields: fields) }
    }

    @Test(arguments: ["2147483648", "9223372036854775808", "99999999999999999999", "-", "1.0", "+1", "x"])
    func anErrorNamesItsField(_ value: String) {
        #expect(throws: RocketMQError.malformed("the header field queueId cannot be \"\(value)\"")) {
            try PartitionRequest(["topic": "t", "queueId": value])
        }
        #expect(throws: RocketMQError.malformed("the header field topic is missing")) {
            try PartitionRequest(["queueId": value])
        }
    }

    @Test func theShortWayToEncodeASendResponseGivesTheSameBytes() {
        let id = OffsetMessageID(host: MessageHost(port: 9876), locator: 77)
        let fields = SendResponse(messageIDs: [id], partition: 3, offset: 1 << 40).fields
        var (short, general) = (ByteWriter(), ByteWriter())
        for opaque: Int32 in [-5, 12] {
            RemotingCommand.encodeSendResponse(opaque: opaque, id: id, partition: 3, offset: 1 << 40, into: &short)
            RemotingCommand(response: .success, opaque: opaque, format: .json, fields: fields)
                .encodeHead(into: &general)
        }
        #expect(short.finish() == general.finish())
    }

    @Test func theFieldsThatGrowMostFitTheirMemory() throws {
        let members = [String](repeating: #""":0"#, count: HeaderFields.maximumCount).joined(separator: ",")
        #expect(try command(fields: "{\(members)}").fields.bytes.count == 7 * HeaderFields.maximumCount)
    }

    @Test(arguments: [#","remark":"""#, #","extFields":{"":0}"#])
    func aHeaderCannotReserveMemoryAgainAndAgain(member: String) throws {
        func read(count: Int) throws -> RemotingCommand {
            let members = String(repeating: member, count: count - 1)
            return try RemotingCommand(frame: CapturedFrames.frame(#"{"code":310\#(members)}"#))
        }
        #expect(try read(count: JSONHeaderReader.maximumMembers).code == 310)
        #expect(throws: RocketMQError.self) { try read(count: JSONHeaderReader.maximumMembers + 1) }
    }

    /// The reader looks at eight bytes at a time, so the header ends at each position of a string and of an escape.
    @Test func aHeaderThatIsCutOffIsRefused() throws {
        let header = #"{"code":1,"remark":"a\n\ud83d\ude00","x":["\""],"extFields":{"a\t":"0123456789\u0001","b":12}}"#
        let whole = try RemotingCommand(frame: CapturedFrames.frame(header))
        #expect(whole.remark == "a\n😀" && whole.fields == ["a\t": "0123456789\u{1}", "b": 12])
        for length in 0..<header.count {
            #expect(throws: RocketMQError.self) {
                try RemotingCommand(frame: CapturedFrames.frame(String(header.prefix(length))))
            }
        }
    }

    @Test func propertiesAreFoundAsByASearchOfSingleBytes() throws {
        // The other bytes differ from the separators in one bit, or make a subtraction borrow.
        let alphabet: [UInt8] = [0, 1, 2, 3, 0x81, 0x82]
        for padding in 0...9 {
            for number in 0..<1_296 {
                let bytes =
                    [UInt8](repeating: 0x61, count: padding) + [1, 6, 36, 216].map { alphabet[number / $0 % 6] }
                let expected = bytes.split(separator: 2).flatMap { entry -> [ByteSlice] in
                    guard let mark = entry.firstIndex(of: 1), mark > entry.startIndex else { return [] }
                    return [ByteSlice(Array(entry[..<mark])), ByteSlice(Array(entry[(mark + 1)...]))]
                }
                let found = try PropertyList(ByteSlice(bytes)).flatMap { [$0.name, $0.value] }
                try #require(found == expected, "\(bytes)")
            }
        }
    }

    @Test(arguments: [0, 9, 10, -1, 999_999_999_999_999_999, 1_000_000_000_000_000_000, Int64.max, Int64.min])
    func numbersAreWrittenWithAllTheirDigits(value: Int64) {
        var writer = ByteWriter(capacity: 0)
        writer.decimal(value)
        #expect(writer.finish().text == String(value))
    }

    @Test func sendsRoundTripInBothSpellingsAndHaveLimits() throws {
        for isShort in [false, true] {
            let send = SendRequest.with {
                ($0.hasShortNames, $0.topic, $0.isBatch, $0.maxReconsumeTimes) = (isShort, "t", true, 2)
            }
            #expect(try SendRequest(RemotingCommand(send.code, fields: send.fields)) == send)
            let long: HeaderFields = [isShort ? "i" : "properties": String(repeating: "x", count: 32_768)]
            let command = RemotingCommand(send.code, fields: long.appending(send.fields))
            let error = #expect(throws: RocketMQError.self) { try SendRequest(command) }
            #expect(error?.code == .messageIllegal)
        }
        #expect(throws: RocketMQError.self) { try TopicRequest(["topic": ByteSlice([0xff])]) }
        let large = #"{"clientID":"c"}"# + String(repeating: " ", count: JSONValue.maximumBodyBytes)
        #expect(throws: RocketMQError.self) { try Heartbeat(body: ByteSlice(utf8: large)) }
    }
}
