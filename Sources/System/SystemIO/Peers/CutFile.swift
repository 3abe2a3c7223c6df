import Glibc
import HoldfastPorts

/// File with which the script `cluster/cut` simulates a network partition. Each line has two node ids: the second node
/// drops all frames of the first.
package enum CutFile {
    package struct ReadError: Error, CustomStringConvertible {
        package let description: String
    }

    private static let maximumBytes = 16 << 10

    /// Returns the nodes whose frames `node` must drop; none if the file does not exist. Blocking.
    package static func read(_ path: String, for node: NodeID) throws(ReadError) -> Set<NodeID> {
        guard let file = fopen(path, "re") else {
            if errno == ENOENT { return [] }
            throw ReadError(description: "\(path): \(systemErrorText(errno))")
        }
        defer { fclose(file) }
        var content = [UInt8](repeating: 0, count: maximumBytes)
        let count = Int(fread(&content, 1, numericCast(maximumBytes), file))
        guard ferror(file) == 0 else { throw ReadError(description: "\(path): \(systemErrorText(errno))") }
        guard count < maximumBytes else { throw ReadError(description: "\(path) has \(maximumBytes) bytes or more") }
        var senders: Set<NodeID> = []
        for line in String(decoding: content.prefix(count), as: UTF8.self).split(separator: "\n") {
            let ids = line.split(separator: " ").map { UInt32($0) }
            guard ids.count == 2, let sender = ids[0], let receiver = ids[1], sender != receiver else {
                throw ReadError(description: "\(path): the line '\(line.prefix(40))' is not two different node ids")
            }
            if receiver == node.rawValue { senders.insert(NodeID(sender)) }
        }
        return senders
    }
}
