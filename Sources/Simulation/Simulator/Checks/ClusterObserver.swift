import HoldfastBytes
import HoldfastNode
import HoldfastPorts
import HoldfastRaft

/// Checks after each event that the states of all nodes are consistent with each other and with earlier states.
/// `Testing/Simulator.md` explains the rules I1 to I20. Methods that return a `String?` return the violation, or nil.
final class ClusterObserver {
    private struct ObservedState {
        /// Highest term in any message that this machine has sent.
        var highestSentTerm: UInt64 = 0
        var vote: (term: UInt64, candidate: Int)?
        var commit: UInt64 = 0
        /// Voters that the machine knew at its last check.
        var voters: [UInt32] = []
        /// True from a node's start until its first check. Meanwhile the fields below describe the previous process.
        var isRestarted = true
        /// Term that this machine leads; 0 if it does not lead.
        var leaderTerm: UInt64 = 0
        var lastIndex: UInt64 = 0
        var written: UInt64 = 0
        var flushed: UInt64 = 0
        var highestFlushed: UInt64 = 0
        /// Indexes of the entries that this leader may commit only when a majority has them on disk. Excludes entries
        /// that the leader itself appended for topics with `holdfast.flush=async`.
        var strict: [UInt64] = []
        /// Last index of a received snapshot that replaces this machine's log; nil if there is none. After a restart
        /// the log may legally end at this index, even if later entries were durable.
        var snapshotIndex: UInt64?
        /// Highest flushed and written log indexes on disks that this machine has lost. Replies that were sent before
        /// the loss can still make a leader count these entries as replicated.
        var lostDiskIndexes: (flushed: UInt64, written: UInt64) = (0, 0)
        /// Highest flushed and written log indexes before the machine lost its newest entries. Reset to 0 once a leader
        /// knows of the loss. Until then a leader may count the lost entries, which is safe: see `LostEntries.md`.
        var lostIndexes: (flushed: UInt64, written: UInt64) = (0, 0)
        /// Log index of the last committed entry on this machine's disk. A loss of this entry must be reported (I15).
        var durableCommit: UInt64 = 0

        /// Highest log index that a leader may count as flushed on this machine.
        var onDisk: UInt64 { max(flushed, lostIndexes.flushed, lostDiskIndexes.flushed) }
        /// Highest log index that a leader may count as written on this machine, flushed or not.
        var inMemory: UInt64 { max(written, lostIndexes.written, lostDiskIndexes.written) }

        mutating func update(_ view: ReplicaView, isLossUnknown: Bool) {
            if !isLossUnknown {
                lostIndexes = (0, 0)
            } else if isRestarted {
                lostIndexes = (max(lostIndexes.flushed, flushed), max(lostIndexes.written, written))
            }
            if isRestarted || view.flushedIndex < flushed { snapshotIndex = nil }
            written = view.writtenIndex
            flushed = view.flushedIndex
            highestFlushed = max(highestFlushed, flushed)
            isRestarted = false
            leaderTerm = view.isLeader ? view.term : 0
            lastIndex = view.lastIndex
            commit = view.commitIndex
        }

        mutating func recordStrictEntries(_ replica: some ObservedReplica, _ view: ReplicaView) {
            guard view.isLeader else {
                strict = []
                return
            }
            if leaderTerm != view.term || isRestarted {
                strict = [view.lastIndex]
                return
            }
            guard view.lastIndex > lastIndex else { return }
            for index in lastIndex + 1...view.lastIndex where !replica.isRelaxed(index) { strict.append(index) }
            strict.removeFirst(strict.lastIndex { $0 <= view.commitIndex } ?? 0)
        }
    }

    private var observed: [ObservedState]
    /// Index of the leader's machine, by term.
    private var leaders: [UInt64: Int] = [:]
    /// Chain checksum (a checksum of the entry and all entries before it) of each committed entry, by log index.
    private var committed: [UInt64] = [0]
    /// Term of the node that first reported each entry as committed, by log index.
    private var committedTerms: [UInt64] = [0]
    private struct EntryID: Hashable {
        let term: UInt64
        let index: UInt64
    }
    /// Chain checksum of each entry that was ever the last one in a log.
    private var written: [EntryID: UInt64] = [:]
    /// Highest commit index at which any node has had a number of voters, by that number.
    private var lastCommitByVoterCount: [Int: UInt64] = [:]
    private var newLeader: Int?
    private(set) var elections = 0
    /// Number of commits made before a majority had the entry on disk. `holdfast.flush=async` allows such commits.
    private(set) var unflushedCommits = 0

    init(machines: Int) { observed = Array(repeating: ObservedState(), count: machines) }

    var committedIndex: UInt64 { UInt64(committed.count - 1) }

    /// Number of machines that have had the log up to `index` on disk at some time.
    func machineCount(thatHaveFlushed index: UInt64) -> Int { observed.count { $0.highestFlushed >= index } }

    /// Number of copies that a `min.insync.replicas` of `minimum` guarantees to a message that is sent when `index` is
    /// committed. The smallest number of voters since then caps it.
    func guaranteedCopies(_ minimum: Int, since index: UInt64) -> Int {
        (1..<minimum).first { lastCommitByVoterCount[$0].map { $0 >= index } == true } ?? minimum
    }

    /// Forgets the terms, votes and entries of a machine, because an empty disk has replaced its old one.
    func diskReplaced(_ machine: Machine) {
        let before = observed[machine.number]
        observed[machine.number] = ObservedState()
        observed[machine.number].lostDiskIndexes = (before.onDisk, before.inMemory)
        observed[machine.number].highestFlushed = before.highestFlushed
    }

    func started(_ machine: Machine) { observed[machine.number].isRestarted = true }

    /// Called when a node has received a snapshot. `index`: last log index in the snapshot.
    func received(snapshot index: UInt64, _ replica: some ObservedReplica) {
        guard index <= committedIndex, replica.chain(at: index) != committed[Int(index)] else { return }
        observed[number(replica)].snapshotIndex = index
    }

    func becameLeader(_ machine: Machine, term: UInt64) {
        elections += 1
        newLeader = machine.number
    }

    /// Checks I7 after a start: the node still has all entries that it has reported as durable.
    func checkDurability(_ replica: some ObservedReplica) -> String? {
        let last = replica.view.lastIndex
        let before = observed[number(replica)]
        guard max(last, replica.appliedIndex) < min(before.flushed, before.snapshotIndex ?? .max) else { return nil }
        return "I7: the log of node \(replica.node) ends at \(last), and was durable to \(before.flushed)"
    }

    func check(at replica: some ObservedReplica) -> String? {
        let view = replica.view
        let number = number(replica)
        let commit = observed[number].commit
        let isRestarted = observed[number].isRestarted
        if view.term < observed[number].highestSentTerm {
            let promised = "has sent messages of term \(observed[number].highestSentTerm)"
            return "I6: node \(replica.node) is in term \(view.term), but \(promised)"
        }
        if !isRestarted, view.commitIndex < commit {
            return "I6: the commit of node \(replica.node) went back from \(commit) to \(view.commitIndex)"
        }
        if view.lastIndex < view.commitIndex { return "I15: node \(replica.node) has lost what it committed" }
        observed[number].recordStrictEntries(replica, view)
        if isRestarted || view.lastIndex != observed[number].lastIndex, let wrong = checkLogMatching(replica, view) {
            return wrong
        }
        if let wrong = checkLeader(replica, view) { return wrong }
        if let wrong = compareCommitted(replica, view, from: isRestarted ? 0 : commit) { return wrong }
        if let wrong = checkDurableCommit(replica, view) { return wrong }
        observed[number].update(view, isLossUnknown: replica.isLossUnknown)
        let earlier = exchange(&observed[number].voters, with: replica.voters)
        let voterCount = replica.voters.count
        lastCommitByVoterCount[voterCount] = max(lastCommitByVoterCount[voterCount] ?? 0, view.commitIndex)
        guard view.commitIndex > commit, view.isLeader, let wrong = checkQuorum(replica, view, among: replica.voters)
        else { return nil }
        // In one turn, a leader may commit with the earlier voters, and then append a change of the voters.
        let hasChanged = !isRestarted && earlier != replica.voters
        return hasChanged ? checkQuorum(replica, view, among: earlier) : wrong
    }

    private func number(_ replica: some ObservedReplica) -> Int { Int(replica.node.rawValue) - 1 }

    /// Checks the term and vote in a sent Raft message (I6). Its layout begins: kind (1 byte), group (4 bytes), term.
    func frameSent(_ frame: ByteSlice, from: Int, to: Int) -> String? {
        let bytes = frame.withoutLevel
        guard bytes.count >= 13, (Self.voteRequest...Self.lastRaftKind).contains(bytes[0]) else { return nil }
        let term = bytes.uint64(at: 5)
        observed[from].highestSentTerm = max(observed[from].highestSentTerm, term)
        let isVote = bytes[0] == Self.voteReply && bytes[bytes.count - 1] & 1 == 1
        guard isVote || bytes[0] == Self.voteRequest else { return nil }
        let candidate = isVote ? to : from
        if let vote = observed[from].vote, vote.term == term, vote.candidate != candidate {
            return "I6: node \(from + 1) voted for \(vote.candidate + 1) and for \(candidate + 1) in term \(term)"
        }
        if observed[from].vote.map({ $0.term < term }) ?? true { observed[from].vote = (term, candidate) }
        return nil
    }

    private static let voteRequest: UInt8 = 3
    private static let voteReply: UInt8 = 4
    private static let lastRaftKind: UInt8 = 11

    private func checkLeader(_ replica: some ObservedReplica, _ view: ReplicaView) -> String? {
        guard view.isLeader else { return nil }
        let term = view.term
        let number = number(replica)
        let before = observed[number]
        if before.leaderTerm != term {
            if let other = leaders[term], other != number {
                return "I1: nodes \(other + 1) and \(replica.node) both lead term \(term)"
            }
            leaders[term] = number
        }
        let last = view.lastIndex
        if before.leaderTerm == term, !before.isRestarted, last < before.lastIndex {
            return "I2: leader \(replica.node) of term \(term) cut its log from \(before.lastIndex) to \(last)"
        }
        guard newLeader == number else { return nil }
        newLeader = nil
        // A leader needs only the entries committed before its term. A paused leader may lack those of later terms.
        let needed = UInt64(committedTerms.lastIndex { $0 < term } ?? 0)
        if last < needed {
            return "I4: leader \(replica.node) of term \(term) ends at \(last), but \(needed) is committed"
        }
        if let chain = replica.chain(at: needed), chain != committed[Int(needed)] {
            return "I4: leader \(replica.node) of term \(term) has another history at \(needed)"
        }
        return nil
    }

    /// Checks I3: entries with the same index and term are equal, and so are all entries before them.
    private func checkLogMatching(_ replica: some ObservedReplica, _ view: ReplicaView) -> String? {
        guard let last = replica.lastEntry else { return nil }
        let entryID = EntryID(term: last.term, index: view.lastIndex)
        let known = written[entryID]
        if known == nil { written[entryID] = last.chain }
        guard let known, known != last.chain else { return nil }
        return "I3: node \(replica.node) has another entry \(entryID.index) of term \(entryID.term)"
    }

    /// Checks I5: all nodes commit the same entry at an index.
    private func compareCommitted(
        _ replica: some ObservedReplica, _ view: ReplicaView, from before: UInt64
    ) -> String? {
        let commit = view.commitIndex
        guard commit > before else { return nil }
        var index = max(before + 1, view.firstIndex)
        while index <= commit {
            defer { index += 1 }
            guard let chain = replica.chain(at: index) else {
                if replica.isReleased(index) { continue }
                return nil
            }
            if index < UInt64(committed.count) {
                if committed[Int(index)] != chain { return "I5: node \(replica.node) committed another entry \(index)" }
            } else if index == UInt64(committed.count) {
                committed.append(chain)
                committedTerms.append(view.term)
            } else {
                return "I5: node \(replica.node) committed \(index), but nobody has committed \(committed.count)"
            }
        }
        return nil
    }

    /// Checks I15: a member keeps the committed entries that were on its disk, or reports that it has lost them.
    /// Otherwise its vote could elect a leader without these entries.
    private func checkDurableCommit(_ replica: some ObservedReplica, _ view: ReplicaView) -> String? {
        func has(_ index: UInt64) -> Bool? { replica.chain(at: index).map { $0 == committed[Int(index)] } }
        let number = number(replica)
        let durableCommit = observed[number].durableCommit
        let isKept = view.lastIndex >= durableCommit && has(durableCommit) ?? true
        if !isKept, replica.appliedIndex < durableCommit, !replica.isRejoining {
            return "I15: node \(replica.node) has lost the committed entry \(durableCommit) without reporting it"
        }
        let end = min(view.flushedIndex, committedIndex)
        if !isKept || end > durableCommit, has(end) == true { observed[number].durableCommit = end }
        return nil
    }

    /// Checks I7: a majority has each committed entry on disk. If topics have `holdfast.flush=async`, a majority may
    /// have the newest entries only in memory.
    private func checkQuorum(_ replica: some ObservedReplica, _ view: ReplicaView, among voters: [UInt32]) -> String? {
        let commit = view.commitIndex
        let strict = observed[number(replica)].strict.last { $0 <= commit } ?? commit
        let onDisk = replicaCount(of: strict, voters, \.onDisk)
        if onDisk < voters.count / 2 + 1 {
            let count = "\(onDisk) of \(voters.count)"
            return "I7: node \(replica.node) committed entry \(strict), but only \(count) have it on disk"
        }
        let inMemory = replicaCount(of: commit, voters, \.inMemory)
        if inMemory < voters.count / 2 + 1 {
            let count = "\(inMemory) of \(voters.count)"
            return "I7: node \(replica.node) committed entry \(commit), but only \(count) have it in memory"
        }
        if strict < commit, replicaCount(of: commit, voters, \.onDisk) < voters.count / 2 + 1 { unflushedCommits += 1 }
        return nil
    }

    private func replicaCount(of index: UInt64, _ voters: [UInt32], _ cursor: (ObservedState) -> UInt64) -> Int {
        voters.count { cursor(observed[Int($0) - 1]) >= index }
    }

    /// Checks I18: all running members have equal logs and states.
    func difference(_ replicas: [some ObservedReplica]) -> String? {
        guard let first = replicas.first else { return "no node is up" }
        for other in replicas.dropFirst() {
            if other.lastIndex != first.lastIndex || other.appliedIndex != first.appliedIndex {
                return "node \(other.node) ends at \(other.lastIndex), applied \(other.appliedIndex); node "
                    + "\(first.node) at \(first.lastIndex), applied \(first.appliedIndex)"
            }
            let pair = "nodes \(first.node) and \(other.node)"
            if other.lastChainChecksum != first.lastChainChecksum { return "\(pair): different logs" }
            if other.digest() != first.digest() { return "\(pair): different states" }
        }
        return nil
    }
}

extension ClusterObserver {
    func check(at machine: Machine) -> String? { machine.node.flatMap { check(at: $0.replica) } }
    func checkDurability(_ machine: Machine) -> String? { machine.node.flatMap { checkDurability($0.replica) } }

    func received(snapshot index: UInt64, _ machine: Machine) {
        if let node = machine.node { received(snapshot: index, node.replica) }
    }

    func difference(_ machines: [Machine]) -> String? { difference(machines.compactMap { $0.node?.replica }) }
}
