import HoldfastBytes
import HoldfastRecords
import HoldfastTestSupport
import Testing

@testable import HoldfastBroker

struct FalseDuplicateTests {
    private var leader = Leader()

    @Test(arguments: ["", "UNIQ_KEY"] as [ByteString]) func aGeneratedIDIncludesTheContentInEachProtocol(
        setting: ByteString
    ) {
        let hasher = IDHasher(MessageIDSource(setting: setting), topic: 0, key: SipHash(low: 1, high: 2))
        let contents = [
            ("k", "t", "a"), ("k", "t", "b"), ("l", "t", "a"), ("k", "u", "a"), ("kt", "", "a"), ("k", "t", "a"),
        ]
        let digests = contents.map { key, tags, text -> IDDigest? in
            let headers = [("UNIQ_KEY", "1"), ("TAGS", tags)].map {
                RecordHeader(name: ByteString($0), value: ByteSlice(utf8: $1))
            }
            let body = ByteSlice(utf8: text)
            let record = Record(offset: 0, timestamp: 0, key: ByteSlice(utf8: key), value: body, headers: headers)
            #expect(hasher.digest(of: QueueMessage.read(record, of: "q").1, body: body) == hasher.digest(of: record))
            return hasher.digest(of: record)
        }
        #expect(Set(digests).count == 5 && digests.first == digests.last)
    }

    private func creation(_ settings: [(ByteString, ByteString)]) -> Command {
        let configs = settings.map { ConfigEntry(name: $0, value: $1) }
        return .topics(.create(name: "t", id: topicID(1), partitionCount: 1, configs: configs))
    }

    private func isRefused(_ command: Command) -> Bool {
        var (state, changes) = (leader.broker.state, BrokerChanges())
        let result = state.perform(command, by: .cluster, &changes)
        #expect(result == leader.broker.preview(command))
        return if case .refused(.invalidConfig) = result { true } else { false }
    }

    @Test(arguments: 0..<3, ["KEYS", "x-record-key"] as [ByteString])
    mutating func aCompactedTopicRefusesKeysAsIDsInAnyOrder(last: Int, id: ByteString) throws {
        var settings: [(ByteString, ByteString)] = [
            ("cleanup.policy", "delete,compact"), (DedupSettings.windowName, "1000"), (DedupSettings.idName, id),
        ]
        #expect(isRefused(creation(settings)))
        let (name, value) = settings.remove(at: last)
        try leader.run(creation(settings))
        let change = ConfigChange(name: name, value: value)
        #expect(isRefused(.topics(.configure(topic: 0, changes: [change], replacesAll: false))))
        #expect(!isRefused(.topics(.configure(topic: 0, changes: [change], replacesAll: true))))
        let byDefault = ConfigChange(name: "log.cleanup.policy", value: "compact")
        #expect(isRefused(.configuration(.set(.brokers, changes: [byDefault], replacesAll: false))) == (last == 0))
    }
}
