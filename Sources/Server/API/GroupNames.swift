import HoldfastBroker
import HoldfastBytes
import HoldfastDigests
import HoldfastNode

extension String {
    /// Most bytes of a text that is shown in full. Kafka clients can store 32 KiB in each name and id.
    fileprivate static let longestShown = 1024
    fileprivate static let abbreviationMark = "…#"

    /// The text itself, or its beginning and its hash if it is long. The result fits into a request.
    var abbreviated: String {
        guard utf8.count > Self.longestShown else { return self }
        let hash = Digest.sha256.hash(ByteSlice(utf8: self)).uint64(at: 0)
        return String(unicodeScalars.prefix(200)) + Self.abbreviationMark + String(hash, radix: 16)
    }
}

extension AdminAPI {
    /// Calls `done` with the parameters, in which the abbreviated name of a group is replaced by the full one.
    func expandGroupName(in given: Parameters, _ done: @escaping (Parameters) -> Void) {
        var rest = given
        guard let name = rest.take("name")?.text, broker.group(named: name) == nil,
            ByteSlice(utf8: name).withUnsafeBytes({ $0.contains(bytes: Array(String.abbreviationMark.utf8)) })
        else { return done(given) }
        replica.compute({ [names = broker.groupNames] in names.first { $0.abbreviated == name } }) { full in
            rest.put("name", .string(full ?? name))
            done(rest)
        }
    }
}
