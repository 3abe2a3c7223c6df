import HoldfastAdminCore
import HoldfastBroker
import HoldfastBytes
import HoldfastQueues
import HoldfastReports

package struct ImportOptions: Sendable {
    /// Maximum size of the definitions, as JSON.
    package static let maximumBytes = 32 << 20

    /// Virtual host that gets all definitions; nil if they name their own.
    package var host: ByteString?
    var isDryRun = false
    /// Whether the import goes on without the definitions that cannot be taken over.
    var skipsProblems = false
    /// Whether the import goes on even if its policies remove messages or queues.
    var mayRemoveMessages = false
    /// Time after which the caller gets a report although the import goes on.
    var responseTime = Duration.seconds(5)
}

extension ImportOptions {
    /// Options of an import whose caller waits for up to `time`.
    package init(host: ByteString?, waiting time: Duration) { self.init(host: host, responseTime: time) }
}

/// Findings and result of an import. It contains no secrets.
package struct ImportReport: Sendable {
    private static let maximumLines = 200
    private static let maximumLineBytes = 400

    /// Reason why nothing is imported, or would be; nil if the import is accepted.
    package var refusal: String?
    /// `DefinitionImport.document` of this import; nil if it has not begun.
    package var progress: Report<ImportProgressFields>?
    /// Description of the steps that have failed so far; nil if none has.
    package var failure: String?
    /// Whether the import has begun, and its end is not known.
    package var isRunning = false
    /// The first definitions that cannot be taken over, each with the reason.
    private(set) var problems: [String] = []
    private(set) var problemCount = 0
    private(set) var notes: [String] = []
    private var counts: [DefinitionFile.Section: (changed: Int, unchanged: Int)] = [:]
    /// Sums of the `PolicyPreview`s.
    private var effect = (queues: 0, exchanges: 0, dropped: Int64(0), deadLettered: Int64(0), expiring: 0, exact: true)

    var removesMessages: Bool { effect.dropped > 0 || effect.deadLettered > 0 || effect.expiring > 0 || !effect.exact }

    mutating func addProblem(_ label: String, _ reason: String) {
        problemCount += 1
        guard problems.count < Self.maximumLines else { return }
        let parts = [label, reason].map { String(decoding: $0.utf8.prefix(Self.maximumLineBytes), as: UTF8.self) }
        problems.append(parts.joined(separator: ": "))
    }

    mutating func note(_ text: String) {
        if notes.count < Self.maximumLines, !notes.contains(where: { $0.utf8.elementsEqual(text.utf8) }) {
            notes += [text]
        }
    }

    package mutating func count(_ section: DefinitionFile.Section, changed: Int, of total: Int) {
        let old = counts[section] ?? (0, 0)
        counts[section] = (old.changed + changed, old.unchanged + total - changed)
    }

    package mutating func add(_ preview: PolicyPreview) {
        effect.queues += preview.queues
        effect.exchanges += preview.exchanges
        effect.dropped += preview.dropped
        effect.deadLettered += preview.deadLettered
        effect.expiring += preview.expiringQueues
        effect.exact = effect.exact && preview.isExact
    }

    package var document: Report<ImportFields> {
        let sections = DefinitionFile.Section.allCases.map { section -> Report<ImportSectionFields> in
            let (changed, unchanged) = counts[section] ?? (0, 0)
            return [\.name: section.rawValue, \.changed: changed, \.unchanged: unchanged]
        }
        let policies: Report<PolicyEffectFields> = [
            \.queues: effect.queues, \.exchanges: effect.exchanges, \.dropped: effect.dropped,
            \.deadLettered: effect.deadLettered, \.expiringQueues: effect.expiring, \.exact: effect.exact,
        ]
        return [
            \.refusal: refusal, \.sections: sections, \.problems: problems, \.problemCount: problemCount,
            \.notes: notes, \.effect: policies, \.progress: progress,
        ]
    }
}

extension DefinitionImport {
    package var document: Report<ImportProgressFields> {
        [\.number: number, \.remaining: remaining, \.failed: failed, \.failure: failure]
    }
}
