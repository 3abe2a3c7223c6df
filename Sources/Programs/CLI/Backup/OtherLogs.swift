import HoldfastCLICore
import HoldfastNode
import HoldfastRaft

/// Ends of the logs of the other nodes, as the operator has given them to `holdfast skip-entry`. Those nodes crash, so
/// the command cannot ask them.
struct OtherLogs {
    private var ends: [(node: MemberID, end: Position)] = []

    /// Parses "N=INDEX:TERM,...".
    init(_ text: String?) throws(CommandError) {
        for item in text?.split(separator: ",") ?? [] {
            let sides = item.split(separator: "=")
            guard sides.count == 2, let node = MemberID(sides[0]), let end = Position(text: sides[1]) else {
                throw .usage("--other-logs '\(item)' is not N=INDEX:TERM, such as 2=5125:7")
            }
            ends.append((node, end))
        }
    }

    /// Throws unless the log of `node`, which ends at `end`, is the newest of a majority of `voters`. Only such a log
    /// is sure to have all committed entries (Raft paper §5.4.1).
    func requireNewest(_ end: Position, of node: MemberID, voters: [MemberID]) throws(CommandError) {
        if let newer = ends.first(where: { ($0.end.term, $0.end.index) > (end.term, end.index) }) {
            throw .failed("nothing was changed; node \(newer.node) has a newer log, so run the command there")
        }
        let missing = voters.filter { voter in voter != node && !ends.contains { $0.node == voter } }
        guard voters.count - missing.count > voters.count / 2 else {
            let names = missing.map { "\($0)" }.joined(separator: ", ")
            throw .usage("--other-logs is missing nodes \(names); run this command there without --accept-loss")
        }
    }
}
