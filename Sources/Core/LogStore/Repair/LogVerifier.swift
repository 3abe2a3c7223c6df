import HoldfastBytes
import HoldfastPorts

/// Checks a whole log directory without changing it, for `holdfast verify`. First stop the node that uses it.
package struct LogVerifier {
    package struct Summary: Equatable, Sendable {
        package var firstIndex: UInt64
        package var lastIndex: UInt64
        package var entryCount: UInt64
        package var segmentCount: Int
        package var snapshotCount: Int
        /// Chain checksum of the last entry. Two replicas with equal values at the same index have equal logs.
        package var chain: UInt64
    }

    package struct Problem: Equatable, Sendable, CustomStringConvertible {
        package var file: String
        package var offset: UInt64?
        package var index: UInt64?
        package var what: String

        package var description: String {
            let location = offset.map { " at byte \($0)" } ?? ""
            let entry = index.map { ", entry \($0)" } ?? ""
            return "\(file)\(location)\(entry): \(what)"
        }
    }

    package enum Outcome: Equatable, Sendable {
        case intact(Summary)
        case damaged(Problem)
    }

    package init() {}

    /// Checks the whole log, and reports its first problem. A disk error and an unusable directory are reported, too.
    package func verify(_ disk: any Disk, directory: String) -> Outcome {
        var examination = LogExamination(disk: disk, directory: directory, group: nil, usesSegmentIndexes: false)
        do throws(LogStoreError) {
            try examination.run()
        } catch {
            return .damaged(Problem(file: directory, offset: nil, index: nil, what: error.description))
        }
        for segment in examination.segments where segment.hasWrongIndex {
            let path = examination.path(FileNames.segmentIndex(segment.header.first))
            examination.report(path, "the segment index does not match its segment")
        }
        if let range = examination.damage.first {
            let file = directory + "/" + range.segment
            return .damaged(Problem(file: file, offset: range.offset, index: range.first, what: range.description))
        }
        if let finding = examination.findings.first {
            return .damaged(Problem(file: finding.file, offset: nil, index: nil, what: finding.what))
        }
        let choice = examination.chooseSnapshot()
        if let wrong = choice.contradicting {
            let what = "chain value of entry \(wrong.index) differs from the log's"
            return .damaged(Problem(file: wrong.path, offset: nil, index: wrong.index, what: what))
        }
        let start = max(examination.state.logStart, examination.state.begin.index + 1)
        if choice.chosen == nil && (start > 1 || examination.state.isResetting) {
            let covered = examination.snapshots.last?.metadata.index ?? 0
            let what =
                "the log starts at entry \(start), but the newest snapshot, of entry \(covered), does not match it"
            return .damaged(Problem(file: directory, offset: nil, index: covered + 1, what: what))
        }
        return .intact(summary(examination))
    }

    private func summary(_ examination: LogExamination) -> Summary {
        let first = max(
            examination.segments.first?.header.first ?? examination.state.logStart, examination.state.begin.index + 1)
        return Summary(
            firstIndex: first, lastIndex: examination.last.index, entryCount: examination.last.index + 1 - first,
            segmentCount: examination.segments.count, snapshotCount: examination.snapshots.count,
            chain: examination.last.chain)
    }
}
