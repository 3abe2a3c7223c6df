import HoldfastGatewayCore
import HoldfastKafkaWire
import HoldfastNode
import HoldfastPorts

/// ElectLeaders request that waits for the end of a leadership transfer.
struct LeaderTransferWait {
    let call: DispatchedRequest
    let target: NodeID
    /// Called once at the end: with nil if `target` leads, otherwise with the error.
    let completion: (ApiError?) -> Void

    /// Result of the transfer; nil while it is in progress.
    func outcome(_ gateway: KafkaGateway) -> Outcome? {
        if gateway.replica.leaderID == target { return .elected }
        if gateway.hub.now >= call.deadline {
            return .refused(ApiError(.requestTimedOut, "node \(target) is not the leader yet; it may still take over"))
        }
        let isOver = gateway.replica.isLeader ? !gateway.replica.hasTransferTarget : gateway.replica.leaderID != nil
        return isOver ? .refused(ApiError(.preferredLeaderNotAvailable, "node \(target) did not take over")) : nil
    }

    enum Outcome {
        case elected
        case refused(ApiError)
    }
}
