extension FaultClass: CustomStringConvertible {
    package var description: String { rawValue }

    /// Faults that the nemesis can inject. The other cases are their effects, or events of clients.
    static let injected: [FaultClass] =
        [
            .isolateLeader, .isolateFollower, .isolateLeaderAndClients, .clientsCutOff, .cutLink, .cutOneWay, .flapping,
            .loss, .duplication, .reordering, .delay, .clog, .leaderRelay, .killOne, .killSeveral, .killAll, .pause,
            .pauseAndKill, .noSpace, .lowSpace, .stall, .slowDisk, .helix, .clockJump, .clockDrift, .transfer,
            .transferToMember, .clientKilled, .clientStalled, .overload, .leaderFrozen, .cutAtRequest, .longCut,
        ] + powerFaults + dataLossFaults + membershipFaults.filter { !dataLossFaults.contains($0) }
        + [.largePacketsDropped, .unreachableHost, .newAddress, .endlessStall]

    /// Chance that a run has this fault among others.
    var perMille: Int {
        switch self {
        case .longCut: 25
        case .helix, .crashAtAnswer, .leaderFrozen, .cutAtRequest: 120
        case .lostBlock, .truncatedFile, .deletedFiles: 200
        case .unreachableHost, .newAddress, .endlessStall: 150
        default: 300
        }
    }

    /// Changes of the members. A run with one of these has extra machines.
    static let membershipFaults: [FaultClass] = [
        .memberAdded, .memberRemoved, .leaderRemoved, .lostDisk, .lostDiskAsInitialVoter, .twoChanges,
    ]

    /// Faults that can destroy stored data. They hit only a fixed minority of the machines.
    static let dataLossFaults: [FaultClass] = [
        .syncError, .writeError, .readError, .damagedLog, .damagedSegmentIndex, .damagedSnapshot, .damagedVoteSlot,
        .staleSector, .misdirectedWrite, .lostDisk, .lostDiskAsInitialVoter, .lostBlock, .truncatedFile, .bitRot,
        .oldCopy,
        .oldImage, .damagedTail, .deletedFiles,
    ]

    /// Faults that the `BackupWorkload` injects, beside those of the nemesis.
    static let bucketFaults: [FaultClass] = [
        .bucketDown, .bucketRefuses, .bucketSilent, .bucketSlow, .bucketError, .bucketAnswerLost, .bucketLate,
    ]

    /// Faults that the `TieringWorkload` aims at the uploads and downloads of remote segments.
    static let remoteSegmentFaults: [FaultClass] = [
        .remoteSegmentNotFound, .remoteSegmentDamaged, .remoteSegmentStalled,
    ]

    /// Power failures. In runs with `holdfast.flush=async`, they can destroy data, and so hit only a fixed minority.
    static let powerFaults: [FaultClass] = [
        .powerOne, .powerAll, .crashInRecovery, .crashInSnapshot, .crashInTruncation, .crashInElection,
        .crashInSegmentRoll, .crashInSync, .forgetfulMinority, .crashAtAnswer,
    ]
}
