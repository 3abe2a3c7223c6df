import HoldfastAdminCore
import HoldfastBytes
import HoldfastNode

extension AdminHandler {
    /// A notice while all members support a higher cluster level than the one in use.
    var upgradeNotices: [Alarm] {
        guard !replica.settings.replication.isStandalone, let target = replica.membership.reachableLevel else {
            return []
        }
        let gains = replica.level.gains(at: target).joined(separator: "; ")
        let step = "'holdfast cluster upgrade'. Afterwards, no node can go back to an older build."
        let risk = "Level \(target.number) is not released yet, so a later build may refuse its data."
        return [
            Alarm(
                code: .upgradeUnfinished,
                text: "The cluster is at level \(replica.level.number), and all nodes support level \(target.number). "
                    + "That level adds: \(gains).",
                advice: target.isReleased ? "Run \(step)" : "\(risk) If you accept that, run \(step)")
        ]
    }
}
