import HoldfastBytes
import HoldfastClient
import HoldfastSystemIO

extension Command {
    /// Parses `NAME=VALUE`. The value may be empty.
    static func setting(_ text: String) -> (name: String, value: String)? {
        let sides = text.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
        guard sides.count == 2, !sides[0].isEmpty else { return nil }
        return (String(sides[0]), String(sides[1]))
    }

    /// Replaces a value such as `7d` or `1GiB` by a number in the unit of the setting `name`.
    static func withoutUnit(_ value: String, of name: String) -> String {
        Quantity(of: name)?.parse(value).map { "\($0)" } ?? value
    }

    /// Makes a command that uses the async client.
    package static func awaiting(
        _ name: String, _ summary: String, operands: String = "", flags: [Flag], details: String = "",
        examples: [String] = [], run: @escaping @Sendable (Arguments) async throws -> Int32
    ) -> Command {
        Command(name, summary, operands: operands, flags: flags, details: details, examples: examples) {
            arguments throws(CommandError) in
            try ThreadExecutor.run { try await run(arguments) }
        }
    }

    /// Prints `items`: as JSON with `--json`, otherwise as a table.
    static func list<Item>(
        _ items: [Item], _ arguments: Arguments, titles: [String], row: (Item) -> [String],
        json: (Item) -> [(String, JSONValue)]
    ) throws(CommandError) {
        try Output.printAll(
            arguments.has("json")
                ? JSONValue.array(items.map { .object(json($0)) }).encoded + "\n"
                : TextTable(rows: (titles.isEmpty ? [] : [titles]) + items.map(row)).text)
    }
}

extension JSONValue {
    static func number(_ value: (some BinaryInteger)?) -> JSONValue { value.map { .integer(Int64($0)) } ?? .null }
    static func text(_ value: String?) -> JSONValue { value.map { .string($0) } ?? .null }
}

/// Value of `--acks`: the name of a level, or Kafka's value for it.
enum AcksOption: String, CaseIterable {
    case none, leader, quorum
    case zero = "0"
    case one = "1"
    case all

    var acknowledgement: Acknowledgement {
        switch self {
        case .none, .zero: .none
        case .leader, .one: .leader
        case .quorum, .all: .quorum
        }
    }
}
