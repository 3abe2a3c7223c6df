import HoldfastBytes
import HoldfastTestSupport
import Testing

@testable import HoldfastBroker

/// Rules follow those of Kafka's authorizer (KIP-11, KIP-290).
struct AclTests {
    private func binding(
        _ name: ByteString, _ user: ByteString, _ operation: AclOperation, isPrefix: Bool = false,
        isDenial: Bool = false,
        host: ByteString = "*", type: AclResourceType = .topic
    ) -> AclBinding {
        AclBinding(
            resource: AclResource(type: type, name: name, isPrefix: isPrefix),
            rule: AclRule(principal: .user(user), host: host, operation: operation, isDenial: isDenial))
    }

    private func table(_ bindings: AclBinding...) -> AclTable {
        var table = AclTable()
        table.add(bindings, index: 1)
        return table
    }

    private func verdict(
        _ table: AclTable, _ operation: AclOperation, _ name: ByteString, by user: ByteString, at host: ByteString = "h"
    ) -> AclTable.Decision {
        table.authorize(operation, on: .topic, name, by: AclSubject(.user(user)), at: host)
    }

    @Test(arguments: [UInt64](1...20)) func theSearchFindsExactlyTheCoveringPrefixes(seed: UInt64) {
        var random = SplitMix64(seed: seed)
        func name() -> ByteString { ByteString((0..<random.below(6)).map { _ in UInt8(97 + random.below(2)) }) }
        var table = AclTable()
        for number in 0..<30 {
            let type: AclResourceType = number % 4 == 0 ? .group : .topic
            table.add([binding(name(), "a", .read, isPrefix: number % 3 > 0, type: type)], index: 1)
        }
        for type in [AclResourceType.topic, .group, .cluster] {
            for wanted in (0..<30).map({ _ in name() }) {
                let covering = table.entries.filter { $0.resource.type == type && $0.resource.covers(wanted) }
                #expect(table.entries(about: type, wanted).sorted { $0.resource.precedes($1.resource) } == covering)
            }
        }
    }

    @Test func operationsThatFollowFromOthers() {
        let table = table(binding("t", "a", .read), binding("t", "b", .alterConfigs), binding("t", "c", .all))
        #expect(verdict(table, .describe, "t", by: "a") == .allowed)
        #expect(verdict(table, .write, "t", by: "a") == .denied)
        #expect(verdict(table, .describeConfigs, "t", by: "b") == .allowed)
        #expect(verdict(table, .describe, "t", by: "b") == .denied)
        for operation in AclOperation.allCases { #expect(verdict(table, operation, "t", by: "c") == .allowed) }
        #expect(verdict(table, .read, "u", by: "c") == .withoutACL)
    }

    @Test func namesAreComparedByBytes() {
        let table = table(binding("t", "\u{e9}", .read), binding("\u{e9}", "a", .read, isPrefix: true))
        #expect(verdict(table, .read, "t", by: "\u{e9}") == .allowed)
        #expect(verdict(table, .read, "t", by: "e\u{301}") == .denied)
        #expect(verdict(table, .read, "\u{e9}x", by: "a") == .allowed)
        #expect(verdict(table, .read, "e\u{301}x", by: "a") == .withoutACL)
    }

    /// A colon and a joiner after it are one `Character`. Removing the prefix "User:" must not remove the joiner.
    @Test func aPrincipalKeepsEveryByteOfItsName() {
        let twin = Principal.user("\u{200d}admin")
        #expect(Principal(parsing: twin.text) == twin && twin != .user("admin"))
        #expect(Principal(parsing: "Group:admin") == nil)
    }

    @Test func denialsCountMore() {
        let table = table(
            binding("*", "*", .all), binding("secret", "a", .read, isPrefix: true, isDenial: true),
            binding("t", "b", .all, isDenial: true, host: "bad"))
        #expect(verdict(table, .read, "secrets", by: "a") == .denied)
        #expect(verdict(table, .write, "secrets", by: "a") == .allowed)
        #expect(verdict(table, .read, "secre", by: "a") == .allowed)
        #expect(verdict(table, .write, "t", by: "b", at: "bad") == .denied)
        #expect(verdict(table, .write, "t", by: "b", at: "good") == .allowed)
    }

    @Test func aPermissionOnSomeResourceIsFound() {
        var table = table(binding("t", "a", .write), binding("u", "b", .write), binding("g", "c", .write, type: .group))
        let mayWrite = { table.allowsAnyResource(.write, on: .topic, by: AclSubject(.user($0)), at: "h") }
        #expect(mayWrite("a") && mayWrite("b") && !mayWrite("c"))
        table.add([binding("t", "a", .write, isDenial: true)], index: 2)
        #expect(!table.allowsAnyResource(.write, on: .topic, by: AclSubject(.user("a")), at: "h"))
    }

    /// Compares the table with a naive reading of the rules.
    @Test func verdictsMatchANaiveReadingOfTheRules() {
        var random = SplitMix64(seed: 5)
        let names = ["a", "ab", "abc", "b", "*"]
        for _ in 0..<300 {
            var all: [AclBinding] = []
            for _ in 0..<random.below(8) {
                all.append(
                    binding(
                        ByteString(names[random.below(5)]), ["x", "y", "*"][random.below(3)],
                        [.read, .write, .describe, .all][random.below(4)], isPrefix: random.below(2) == 0,
                        isDenial: random.below(4) == 0, host: ["h", "*"][random.below(2)]))
            }
            var table = AclTable()
            table.add(all, index: 1)
            #expect(Set(table.bindings) == Set(all))
            for name in ["a", "abc", "b", "c"] {
                for operation in [AclOperation.read, .describe] {
                    let about = all.filter { $0.resource.covers(ByteString(name)) }
                    let own = about.filter {
                        [Principal.user("x"), .everyone].contains($0.rule.principal)
                            && ($0.rule.host == "h" || $0.rule.host == "*")
                    }
                    let isDenied = own.contains {
                        $0.rule.isDenial && [.all, operation].contains($0.rule.operation)
                    }
                    let isAllowed = own.contains { !$0.rule.isDenial && $0.rule.operation.implies(operation) }
                    let expected: AclTable.Decision =
                        about.isEmpty ? .withoutACL : isAllowed && !isDenied ? .allowed : .denied
                    #expect(verdict(table, operation, ByteString(name), by: "x") == expected)
                }
            }
            table.remove(all, index: 2)
            #expect(table.entries.isEmpty)
        }
    }
}
