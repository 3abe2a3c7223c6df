import HoldfastBytes
import HoldfastNode
import HoldfastPorts

/// Alarms about work that does not finish, whatever the cause.
extension Alarm {
    /// Time for which writes may wait without any progress. A leader whose disk hangs is replaced sooner.
    static let maximumWriteWait = Duration.seconds(10)

    /// Alarm about writes that have waited for `wait` without a commit; empty if that is tolerable.
    static func ofCommits(wait: Duration) -> [Alarm] {
        guard wait >= maximumWriteWait else { return [] }
        let text = "Writes are waiting, but nothing has been committed for \(wait.readable)."
        let advice = "A majority of the nodes cannot store them. Check their disks and the network between them."
        return [Alarm(code: .commitsStalled, level: .red, text: text, advice: advice)]
    }

    init(_ problem: DiskProblem, on node: NodeID) {
        let checkDisk = "Check its disk and the kernel log. Do not stop any other node."
        switch problem {
        case .writesStalled(let time):
            let text = "The disk of node \(node) has not completed a write for \(time.readable)."
            self.init(code: .diskStalled, node: node, text: text, advice: checkDisk)
        case .readsStalled(let time):
            let text = "The disk of node \(node) has not completed a read for \(time.readable)."
            self.init(code: .diskStalled, node: node, text: text, advice: checkDisk)
        case .filesMissing(let failure):
            self.init(
                code: .filesDeleted, level: .red, node: node,
                text: "Data files of node \(node) were deleted or replaced, and it cannot rewrite them: \(failure).",
                advice: "Do not stop the node: its open files may be the only copy. Fix that error.")
        case .filesRewritten(let path):
            self.init(
                code: .filesDeleted, node: node,
                text: "Node \(node) has rewritten data files that were deleted or replaced, such as \(path).",
                advice: "Find the program that did this, and keep it out of the data directory.")
        case .jobFails(let job, let failure):
            self.init(
                code: .jobFails, node: node, text: "Node \(node) keeps failing at \(job.rawValue): \(failure).",
                advice: "Check the free space, the free inodes and the permissions of its data directory.")
        case .jobStalled(let job, let time):
            let text = "Node \(node) has not finished \(job.rawValue) after \(time.readable)."
            self.init(code: .jobFails, node: node, text: text, advice: "Check its disk and its CPU load.")
        }
    }
}
