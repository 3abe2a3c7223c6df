import HoldfastBytes
import HoldfastBlockingClient

extension Command {
    /// Parses `NAME=VALUE`. The value may be empty.
    static func setting(_ text: String) -> (name: String, value: String)? {
        let sides = text.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
        guard sides.count == 2, !sides[0].isEmpty else { return nil }
        return (String(sides[0]), String(sides[1]))
    }

    /// Runs `body`, which sends requests to the cluster, and shows that the command waits.
    @discardableResult
    static func withProgress<Result>(_ body: () throws(HoldfastError) -> Result) throws(CommandError) -> Result {
        Progress.show("waiting for the cluster")
        defer { Progress.show(nil) }
        return try translatingErrors(body)
    }

    /// Runs `body` and turns its error into a `CommandError`. Shows no progress, so it suits many short requests.
    static func translatingErrors<Result>(_ body: () throws(HoldfastError) -> Result) throws(CommandError) -> Result {
        do throws(HoldfastError) {
            return try body()
        } catch {
            throw .cluster(error)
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

/// Value of `--acks`.
enum AcksOption: String, CaseIterable {
    case none, leader, quorum

    var acknowledgement: Acknowledgement {
        switch self {
        case .none: .none
        case .leader: .leader
        case .quorum: .quorum
        }
    }
}
