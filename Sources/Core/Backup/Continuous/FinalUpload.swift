import HoldfastBroker

/// Uploads the entries after the mark when a leader, or a former one, stops in the orderly way.
///
/// The other nodes may be gone already, so nothing is logged: a restore needs no mark. The parts have only entries from
/// before the next writer, like the late uploads of any deposed leader.
package final class FinalUpload {
    private var allowed: (last: UInt64, writer: PartWriter)?
    private var storedThrough: UInt64 = 0
    /// `BackupRequests.generation` of the running upload; nil if none runs. A change of role cancels it.
    private var generation: Int?

    func allow(through last: UInt64, by writer: PartWriter) {
        if writer.id != allowed?.writer.id { storedThrough = 0 }
        allowed = (last, writer)
    }

    /// Continues the upload. Returns true once the bucket has all that this node has committed as the leader.
    package func advance() -> Bool {
        guard let (last, writer) = allowed, let timeline = writer.timeline,
            max(timeline.savedThrough, storedThrough) < timeline.lastChange(through: last)
        else { return true }
        let current = writer.backup.requests.generation
        if exchange(&generation, with: current) == current { return false }
        writer.read(max(timeline.mark, storedThrough) + 1...last) { [unowned self] part in
            guard let (name, pieces) = part else {
                generation = nil
                return
            }
            writer.store(name, pieces) { [unowned self] in
                storedThrough = name.last
                generation = nil
            }
        }
        return false
    }
}
