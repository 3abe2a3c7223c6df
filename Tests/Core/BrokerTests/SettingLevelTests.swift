import HoldfastBytes
import HoldfastTestSupport
import Testing

@testable import HoldfastBroker

struct SettingLevelTests {
    /// Builds of one level must agree on all of this, because each derives its state from the stored settings.
    @Test func everySettingOfTheStateMachineHasALevel() throws {
        func lines(_ owner: String, _ definitions: [ConfigDefinition]) -> [String] {
            definitions.map {
                "\(owner) \($0.name): level \($0.level), default '\($0.defaultValue)', \($0.rule.expected)"
            }
        }
        let settings = lines("topic", ConfigCatalog.ofTopics) + lines("group", ConfigCatalog.ofSubscriptions)
        let defaults = ConfigCatalog.brokerNames.map { "broker \($0.broker): default of \($0.topic)" }
        let keys = PolicyKey.all.map { key in
            "policy \(key.name): \(key.rule), for " + key.types.map { "\($0)" }.joined(separator: " ")
        }
        let differences = try FormatFiles.differences("settings", present: settings + defaults + keys)
        #expect(differences.isEmpty, Comment(rawValue: differences.joined(separator: "\n")))
    }

    @Test func severalSettingsNeedTheHighestOfTheirLevels() {
        let later = ConfigDefinition(
            name: "x", type: .boolean, defaultValue: "false", rule: .boolean, level: .second, documentation: "")
        let catalog = ConfigCatalog.ofTopics + [later]
        #expect(catalog.level(of: ["retention.ms", "unknown"]) == .first)
        #expect(catalog.level(of: ["retention.ms", "x"]) == .second)
    }
}
