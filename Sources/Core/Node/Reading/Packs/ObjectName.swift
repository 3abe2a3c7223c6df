import HoldfastBroker

/// The part of the bucket's layout that reading a pack needs. `BackupObject` has the rest.
package enum ObjectName {
    /// Joins decimal numbers with hyphens. The first one has 20 digits, so that a list is sorted by it.
    package static func text(_ numbers: [UInt64]) -> String {
        String(repeating: "0", count: 20 - String(numbers[0]).count) + numbers.map { String($0) }.joined(separator: "-")
    }
}

extension PackID {
    /// Name of the pack's object.
    package var name: String { history.packsPrefix + ObjectName.text([writer.index, writer.token, counter]) }
}

extension HistoryID {
    /// The id as 16 hexadecimal digits.
    package var text: String {
        let digits = String(rawValue, radix: 16)
        return String(repeating: "0", count: 16 - digits.count) + digits
    }

    /// Beginning of the names of all objects of the history.
    package var prefix: String { text + "/" }
    package var packsPrefix: String { prefix + "packs/" }
}
