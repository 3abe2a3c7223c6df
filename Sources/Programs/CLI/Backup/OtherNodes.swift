import HoldfastBackup
import HoldfastBytes
import HoldfastCLICore
import HoldfastNode
import HoldfastPorts
import HoldfastReports
import HoldfastSystemIO

/// Status of the other nodes in the cluster of a surviving node. It decides whether `holdfast recover` may turn that
/// node into a new cluster.
struct OtherNodes {
    /// Status lines for the operator, one for each address.
    private(set) var lines: [String] = []
    /// Reasons against the recovery; empty if it may go on.
    private(set) var objections: [String] = []
    private var responding: Set<Int64>
    private let survivor: SurvivingNode

    init(of survivor: SurvivingNode, at addresses: [AdminAddress], token: AdminToken?, timeoutMilliseconds: Int) {
        self.survivor = survivor
        responding = [Int64(survivor.identity.node.rawValue)]
        for address in addresses {
            Progress.show("asking \(address)")
            do {
                let response = try BlockingHTTP.get(
                    address, path: ClusterStatus.fullPath, token: token,
                    timeoutMilliseconds: timeoutMilliseconds)
                if response.status == 503, AdminErrorResponse(response).code == "not-formatted" {
                    lines.append("\(address): an empty node that is waiting to join")
                    continue
                }
                guard response.status == 200 else { throw BackupError(AdminErrorResponse(response).message) }
                try check(Report(json: try JSONValue(parsing: response.body.text)), at: address)
            } catch let error as BlockingError where !error.wasConnected && !error.isFailedHandshake {
                lines.append("\(address): no response (\(error))")
            } catch {
                objections.append(
                    "\(address) is running, but did not report its status (\(error)); stop it, or correct --admin")
            }
        }
        Progress.show(nil)
        let left = survivor.voters.filter { responding.contains(Int64($0)) }
        if left.count > survivor.voters.count / 2 {
            objections = [
                "a majority is still available (\(left.count) of \(survivor.voters.count) voters, counting this node); "
                    + "start this node again, and remove lost nodes with 'holdfast cluster remove'"
            ]
        }
    }

    private mutating func check(_ status: Report<StatusFields>, at address: AdminAddress) throws(BackupError) {
        guard let node = status.node, let cluster = status.cluster, let last = status.last,
            let term = status.lastTerm
        else { throw BackupError("the response is not from a Holdfast node") }
        guard ClusterID(cluster) == survivor.identity.cluster else {
            return lines.append("\(address): node \(node) of another cluster, \(cluster)")
        }
        lines.append("\(address): node \(node), whose log ends at entry \(last) of term \(term)")
        if status.member == true { responding.insert(node) }
        // Object to any other leader, even if few nodes respond: the survivor's list of voters may be out of date.
        if let leader = status.leader, leader != survivor.identity.node.rawValue {
            objections.append("node \(node) says that node \(leader) leads a majority; see 'holdfast status'")
        } else if (UInt64(clamping: term), UInt64(clamping: last)) > (survivor.lastTerm, survivor.image.last) {
            objections.append("node \(node) has a newer log; stop it, and run 'holdfast recover' there")
        }
    }
}
