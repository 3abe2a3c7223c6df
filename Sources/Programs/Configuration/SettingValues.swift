import HoldfastBytes
import HoldfastPorts
import HoldfastSystemIO

/// Values of all settings as text, merged from flags, environment and file. The accessors check them.
package struct SettingValues: Sendable {
    private var values: [String: String] = [:]
    /// File and line of each value that comes from the configuration file.
    private var origins: [String: String] = [:]
    /// Lines of `first-user-file`; nil if it is not set.
    private(set) var firstUserLines: [String]?
    /// Lines of `shards-token-file`; nil if it is not set.
    private(set) var shardTokenLines: [String]?

    /// Merges the settings. `arguments` are the words after `holdfast serve`. `readFile` returns the lines of a file.
    package init(
        arguments: [String], environment: [String: String],
        readFile: (String) throws(ConfigurationError) -> [String]
    ) throws(ConfigurationError) {
        var flags: [String: String] = [:]
        try Self.parse(arguments, into: &flags)
        let fromEnvironment = try Self.parse(environment)
        if let file = flags.removeValue(forKey: "config") ?? fromEnvironment["config"] {
            try read(file: file, lines: try readFile(file))
        }
        for (name, value) in fromEnvironment.merging(flags, uniquingKeysWith: { $1 }) where name != "config" {
            values[name] = SettingText.unquoted(value)
            origins[name] = nil
        }
        if let path = try optionalText("first-user-file") { firstUserLines = try readFile(path) }
        if let path = try optionalText("shards-token-file") { shardTokenLines = try readFile(path) }
    }

    /// Adds the file and the line to an error that begins with the name of a setting.
    package func locating(_ error: ConfigurationError) -> ConfigurationError {
        let name = error.description.drop { $0 == "-" }.prefix { $0 != " " && $0 != ":" }
        return origins[String(name)].map { ConfigurationError("\($0): \(error)") } ?? error
    }

    package init(_ values: [String: String]) { self.values = values }

    /// These values, and those of `defaults` for the settings that are not given.
    func withDefaults(_ defaults: [String: String]) -> SettingValues {
        replacing(defaults.filter { !isGiven($0.key) })
    }

    func replacing(_ changes: [String: String]) -> SettingValues {
        var copy = self
        copy.values.merge(changes) { _, changed in changed }
        return copy
    }

    private static func parse(
        _ arguments: [String], into flags: inout [String: String]
    ) throws(ConfigurationError) {
        var rest = arguments[...]
        while let word = rest.popFirst() {
            guard word.hasPrefix("--") else { throw ConfigurationError("unexpected argument '\(word)'") }
            var name = String(word.dropFirst(2))
            var value: String?
            if let equals = name.firstIndex(of: "=") {
                value = String(name[name.index(after: equals)...])
                name = String(name[..<equals])
            }
            guard isKnown(name) else { throw ConfigurationError("unknown flag --\(name)") }
            guard let given = value ?? rest.popFirst() else { throw ConfigurationError("--\(name) needs a value") }
            guard flags[name] == nil else { throw ConfigurationError("--\(name) is given twice") }
            flags[name] = given
        }
    }

    /// Environment variables that begin with HOLDFAST_ but are not settings: only tests read them.
    private static let testVariables: Set<String> = ["HOLDFAST_REWRITE"]

    /// Whether this is a variable that Kubernetes sets in every container for a service named `holdfast` or
    /// `holdfast-…`. The check compares whole words, because `String.contains` would link a megabyte of Swift's
    /// libraries.
    private static func isKubernetesVariable(_ name: String, _ value: String) -> Bool {
        let words = name.split(separator: "_")
        let isNamed = zip(words, words.dropFirst()).contains { (word: Substring, next: Substring) in
            if word == "SERVICE" { return next == "HOST" || next == "PORT" }
            return word == "PORT" && next.allSatisfy(\.isNumber)
        }
        let isURL = value.split(separator: ":").dropFirst().first?.hasPrefix("//") == true
        return isNamed || words.last == "PORT" && isURL
    }

    private static func parse(_ environment: [String: String]) throws(ConfigurationError) -> [String: String] {
        var result: [String: String] = [:]
        for (name, value) in environment.sorted(by: { $0.key < $1.key })
        where name.hasPrefix("HOLDFAST_") && !testVariables.contains(name) {
            let setting = String(name.dropFirst("HOLDFAST_".count).lowercased().map { $0 == "_" ? "-" : $0 })
            guard isKnown(setting) else {
                if isKubernetesVariable(name, value) { continue }
                throw ConfigurationError("unknown environment variable \(name)")
            }
            result[setting] = value
        }
        return result
    }

    private mutating func read(file: String, lines: [String]) throws(ConfigurationError) {
        for (number, line) in lines.enumerated() where !SettingText.isBlank(line) {
            let origin = "\(file):\(number + 1)"
            // `String` would take seconds to compare a long run of accents.
            guard line.utf8.split(whereSeparator: { $0 < 0x80 }).allSatisfy({ $0.count <= 1_024 }) else {
                throw ConfigurationError("\(origin): more than 1,024 consecutive bytes are not ASCII")
            }
            guard let (name, rest) = SettingText.sides(of: line) else {
                throw ConfigurationError("\(origin): expected 'name = value'")
            }
            guard Self.isKnown(name), name != "config" else {
                throw ConfigurationError("\(origin): unknown setting '\(name)'")
            }
            guard origins.updateValue(origin, forKey: name) == nil else {
                throw ConfigurationError("\(origin): '\(name)' is given twice")
            }
            do { values[name] = try SettingText.value(in: rest) } catch {
                throw ConfigurationError("\(origin): \(name): \(error)")
            }
        }
    }

    private static func isKnown(_ name: String) -> Bool {
        name == "config" || Setting.all.contains { $0.name == name }
    }

    private func value(_ name: String) -> String? {
        values[name] ?? Setting.all.first { $0.name == name }?.defaultValue
    }

    /// Whether a flag, the environment or the file has the setting, so that its default does not apply.
    func isGiven(_ name: String) -> Bool { values[name] != nil }

    /// Value of a setting whose default depends on other settings; nil if it is not given.
    func givenBoolean(_ name: String) throws(ConfigurationError) -> Bool? { isGiven(name) ? try boolean(name) : nil }

    package func text(_ name: String) throws(ConfigurationError) -> String {
        guard let value = value(name), !value.isEmpty else { throw ConfigurationError("--\(name) is required") }
        return value
    }

    package func optionalText(_ name: String) throws(ConfigurationError) -> String? {
        if value(name) == "" { throw ConfigurationError("--\(name) must not be empty") }
        return value(name)
    }

    package func integer(_ name: String, in range: ClosedRange<Int>) throws(ConfigurationError) -> Int {
        let value = try text(name)
        guard let number = Int(value) ?? Quantity(of: name)?.parse(value), range.contains(number) else {
            let allowed = "from \(range.lowerBound) to \(range.upperBound)" + (Quantity(of: name)?.advice ?? "")
            throw ConfigurationError("\(name) '\(value)' is not a number \(allowed)")
        }
        return number
    }

    /// Value of a setting that declares its range.
    package func integer(_ name: String) throws(ConfigurationError) -> Int {
        guard let range = Setting.all.first(where: { $0.name == name })?.range else {
            fatalError("the setting \(name) declares no range")
        }
        return try integer(name, in: range)
    }

    package func integer(_ name: String, default fallback: Int) throws(ConfigurationError) -> Int {
        value(name) == nil ? fallback : try integer(name)
    }

    package func boolean(_ name: String) throws(ConfigurationError) -> Bool {
        let value = try text(name)
        guard let result = Bool(value.lowercased()) else {
            throw ConfigurationError("\(name) '\(value)' is neither true nor false")
        }
        return result
    }

    /// A list of names that may contain spaces.
    func names(_ name: String) throws(ConfigurationError) -> [ByteString] {
        let list = try text(name)
        do { return try SettingText.names(in: list).map { ByteString($0) } } catch {
            throw ConfigurationError("\(name): \(error)")
        }
    }

    package func address(_ name: String) throws(ConfigurationError) -> Address {
        let value = try text(name)
        if let address = Address(value) { return address }
        guard value.hasSuffix(":0"), Address(value.dropLast() + "1") != nil else {
            throw ConfigurationError("\(name) '\(value)' is not HOST:PORT")
        }
        throw ConfigurationError(
            "\(name) '\(value)' needs a fixed port; only the listeners of 'holdfast dev' accept port 0")
    }

    package func optionalAddress(_ name: String) throws(ConfigurationError) -> Address? {
        value(name) == nil ? nil : try address(name)
    }

    package func addresses(_ name: String) throws(ConfigurationError) -> [NodeID: Address] {
        try Self.parseAddresses(try text(name), setting: name)
    }

    /// Parses a list of the form `1=host:port,2=host:port,...`.
    package static func parseAddresses(
        _ text: String, setting name: String
    ) throws(ConfigurationError) -> [NodeID: Address] {
        var result: [NodeID: Address] = [:]
        let compact = text.split(separator: "=", omittingEmptySubsequences: false).map { SettingText.trimmed("\($0)") }
        for part in SettingText.words(in: compact.joined(separator: "=")) {
            let sides = part.split(separator: "=", maxSplits: 1)
            guard sides.count == 2, let number = UInt32(sides[0]), number > 0, let address = Address(String(sides[1]))
            else { throw ConfigurationError("\(name): '\(part)' is not N=HOST:PORT") }
            guard address.isReachable else {
                throw ConfigurationError("\(name): no node can connect to \(address), the address of node \(number)")
            }
            guard result.updateValue(address, forKey: NodeID(number)) == nil else {
                throw ConfigurationError("\(name) lists node \(number) twice")
            }
        }
        return result
    }
}
