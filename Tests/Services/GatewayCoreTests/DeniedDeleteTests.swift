import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastOperations
import Testing

/// A user who is denied `delete` on a topic removes none of its records by way of its settings.
struct DeniedDeleteTests {
    @Test func aDeniedDeleteForbidsSettingsThatRemoveMore() throws {
        let access = try AccessCluster()
        let topic = try access.key("a").topic
        func change(_ name: ByteString, _ value: ByteString?, replacesAll: Bool = false) -> Command {
            .topics(.configure(topic: topic, changes: [.init(name: name, value: value)], replacesAll: replacesAll))
        }
        let ann = try access.allow("ann", [Permission(.alterConfigs, .topic, "a")])
        let bob = try access.allow("bob", [Permission(.alterConfigs, .topic, "a")])
        try access.deny("ann", Permission(.delete, .topic, "a"))
        for command in [change("retention.ms", "-1"), change("max.message.bytes", "1000")] {
            #expect(try access.submit([command], for: ann) == [nil])
        }
        let removing = [
            change("retention.ms", "1"), change("retention.ms", nil), change("retention.bytes", "1000000"),
            change("cleanup.policy", "compact"), change("max.message.bytes", "1000", replacesAll: true),
        ]
        for command in removing {
            #expect(try access.submit([command], for: ann) == [.refused(.notAllowed(.topic))], "\(command)")
        }
        for command in removing { #expect(try access.submit([command], for: bob) == [nil], "\(command)") }
    }
}
