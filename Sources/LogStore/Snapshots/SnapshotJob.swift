import HoldfastBytes
import HoldfastPorts

/// Background work on a snapshot file: pass `work` to `DiskQueue.run`. `result` is set if the job succeeds.
package struct SnapshotJob<Value: Sendable>: Sendable {
    let box: JobResult<Value>
    package let work: @Sendable (any Disk) throws(DiskFailure) -> Void
    package var result: Value? { box.value }

    init(_ body: @escaping @Sendable (any Disk) throws(DiskFailure) -> Value) {
        let box = JobResult<Value>()
        self.box = box
        work = { (disk: any Disk) throws(DiskFailure) in box.value = try body(disk) }
    }
}

extension DiskFailure {
    /// Failure for a file with wrong contents (`EBADMSG`).
    package static func badContents(_ path: String, _ what: String) -> DiskFailure {
        DiskFailure(operation: "verify", path: path, errno: 74, reason: what)
    }

    static func unknownVersion(_ path: String, _ version: UInt32) -> DiskFailure {
        badContents(path, "this build cannot read format version \(version); upgrade this node")
    }
}
