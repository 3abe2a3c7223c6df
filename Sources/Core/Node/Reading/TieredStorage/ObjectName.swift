import HoldfastBroker

/// The part of the bucket's layout that reading a remote segment needs. `BackupObject` has the rest.
package enum ObjectName {
    /// Joins decimal numbers with hyphens. The first one has 20 digits, so that a list is sorted by it.
    package static func text(_ numbers: [UInt64]) -> String {
        String(repeating: "0", count: 20 - String(numbers[0]).count) + numbers.map { String($0) }.joined(separator: "-")
    }
}

extension RemoteSegmentID {
    /// Name of the remote segment's object.
    package var name: String { timeline.remoteSegmentsPrefix + ObjectName.text([writer.index, writer.token, counter]) }
}

extension TimelineID {
    /// The id as 16 hexadecimal digits.
    package var text: String {
        let digits = String(rawValue, radix: 16)
        return String(repeating: "0", count: 16 - digits.count) + digits
    }

    /// Beginning of the names of all objects of the timeline.
    package var prefix: String { text + "/" }
    package var remoteSegmentsPrefix: String { prefix + "packs/" }
}
