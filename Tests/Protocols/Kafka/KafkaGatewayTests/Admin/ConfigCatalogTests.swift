import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastOperations
import Testing

@testable import HoldfastKafkaGateway

struct ConfigCatalogTests {
    /// A command has the levels of only those settings that the state machine knows.
    @Test func aSettingOfALaterLevelIsKnownToTheStateMachine() {
        let known = (ConfigCatalog.ofTopics + ConfigCatalog.ofSubscriptions).map(\.name)
        let later = (ConfigCatalog.all + ConfigCatalog.ofGroups).filter { $0.level > .first }
        #expect(later.map(\.name).filter { !known.contains($0) } == [])
    }

    @Test func eachCatalogIsSortedAndAcceptsItsDefaults() {
        for catalog in [ConfigCatalog.all, ConfigCatalog.ofBrokers, ConfigCatalog.ofGroups] {
            let names = catalog.map(\.name)
            #expect(names == names.sorted() && Set(names).count == names.count)
            for definition in catalog {
                #expect(catalog.refusal(of: definition.name, value: definition.defaultValue) == nil)
                #expect(catalog.refusal(of: definition.name, value: "\u{0}") != nil)
            }
        }
        #expect(ConfigCatalog.all.definition(of: "zzz") == nil)
    }

    @Test func valuesAreCheckedByTheRuleOfTheSetting() {
        let cases: [(String, String, Bool)] = [
            ("min.cleanable.dirty.ratio", "0", true), ("min.cleanable.dirty.ratio", "1.00", true),
            ("min.cleanable.dirty.ratio", "1.01", false), ("min.cleanable.dirty.ratio", "0.", false),
            ("min.cleanable.dirty.ratio", "", false), ("min.cleanable.dirty.ratio", "2", false),
            ("cleanup.policy", "compact,delete", true), ("cleanup.policy", "compact, delete", true),
            ("cleanup.policy", "compact,", false), ("cleanup.policy", "", true), ("cleanup.policy", ",", false),
            ("preallocate", "TRUE", false), ("retention.ms", "9223372036854775808", false),
            ("retention.ms", "-1", true), ("retention.ms", "-2", false), ("min.insync.replicas", "0", false),
            ("unclean.leader.election.enable", "true", true), ("message.timestamp.type", "logappendtime", false),
            ("compression.gzip.level", "9", true), ("compression.gzip.level", "0", false),
            ("message.format.version", "2.8", true), ("message.format.version", "3.0-IV1", true),
            ("message.format.version", "3.0-", false), ("message.format.version", "newest", false),
            ("leader.replication.throttled.replicas", "*", true),
            ("leader.replication.throttled.replicas", "0:1,12:3", true),
            ("leader.replication.throttled.replicas", "0:1,", false),
            ("leader.replication.throttled.replicas", "0:-1", false),
            ("cleanup.policy", "delete" + String(repeating: ",delete", count: 5_000), false),
        ]
        for (name, value, isLegal) in cases {
            #expect(
                (ConfigCatalog.all.refusal(of: ByteString(name), value: ByteString(value)) == nil) == isLegal,
                "\(name)=\(value)")
        }
    }
}
