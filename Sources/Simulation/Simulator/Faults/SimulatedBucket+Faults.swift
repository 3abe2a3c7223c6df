import HoldfastPorts
import HoldfastSimulatedIO

extension SimulatedBucket.Faults {
    /// Behaviour of a bucket with one of `FaultClass.bucketFaults`; nil gives a healthy bucket.
    init(_ fault: FaultClass?) {
        self.init()
        latency = 1...15
        timeout = 400
        lateness = 1...4_000
        switch fault {
        case nil: break
        case .bucketDown: outage = .unreachable
        case .bucketRefuses: outage = .refused
        case .bucketSilent: isSilent = true
        case .bucketSlow: latency = 20...250
        case .bucketError: failedPerMille = 300
        case .bucketAnswerLost: unansweredPerMille = 300
        case .bucketLate: latePerMille = 300
        case let other?: fatalError("\(other) is no fault of a bucket")
        }
    }
}
