import HoldfastBytes
import HoldfastNode
import HoldfastOperations
import HoldfastPorts

extension LeaderProxy {
    /// Waits until this node has applied all that the leader has applied now. `completion` gets nil on success, and
    /// `timedOut` at the deadline.
    package func catchUp(deadline: Instant, completion: @escaping (OperationError?) -> Void) {
        call(AppliedIndexCall(), deadline: deadline) { [unowned acknowledgements] result in
            switch result {
            case .success(let index):
                acknowledgements.whenApplied(index, deadline: deadline) { completion($0 ? nil : .timedOut) }
            case .failure(let error): completion(error)
            }
        }
    }

    func serveAppliedIndex() {
        serve(AppliedIndexCall.self) { [unowned replica] _, _, respond in
            replica.readBarrier { respond($0 ? .success(replica.appliedIndex) : .failure(.notLeader)) }
        }
    }
}

/// Call for the index of the leader's last applied entry, after a read barrier.
struct AppliedIndexCall: LeaderCall {
    typealias Response = UInt64
    static let id: CallID = 100
    static let level = ClusterLevel.first

    init() {}
    init(from reader: inout ByteReader) {}
    func encode(into writer: inout ByteWriter) {}
}
