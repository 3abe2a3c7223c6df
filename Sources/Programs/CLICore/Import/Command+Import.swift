import HoldfastBytes
import HoldfastClient
import HoldfastKafkaImport
import HoldfastNamePatterns

extension Command {
    static let importKafka = Command(
        "import kafka", "copy topics and groups from Kafka, and keep every offset",
        flags: [
            Flag("from", "HOST:PORT,...", "bootstrap addresses of the source cluster"),
            Flag("topics", "REGEX", "topics to copy; the pattern must match the whole name", default: ".*"),
            Flag("exclude-topics", "REGEX", "topics to leave out"),
            Flag("groups", "REGEX", "consumer groups and share groups to copy", default: ".*"),
            Flag("exclude-groups", "REGEX", "groups to leave out"),
            Flag(switch: "dry-run", "print the plan, try the permissions, and change nothing"),
            Flag(switch: "finish", "cut over: copy and verify the rest, and open the topics for writing"),
            Flag(switch: "abandon", "delete the selected topics whose import is unfinished; takes no --from"),
            Flag(switch: "accept-deletions", "go on if the source has deleted records before they were copied"),
            Flag(switch: "ignore-space", "start even if the records do not fit on the disks"), .yes, .json,
        ] + Flag.sourceAccess + Flag.cluster,
        details: """
            The command prints a plan, and then copies and verifies until the cutover. It only reads from the source.
            If it is interrupted, run it again. Until the cutover, clients can read the copies, but not write to them.

            To cut over, stop the source's producers and consumers, and run the command with --finish and the same
            selection. It refuses while the source is in use, and opens either all selected topics or none.

            The exit code is 1 if a topic or a group could not be copied. With --json, each line is an object.
            """,
        examples: [
            "holdfast import kafka --from kafka1:9092 --topics 'orders.*'",
            "holdfast import kafka --from kafka1:9092 --topics 'orders.*' --finish",
        ]
    ) { arguments throws(CommandError) in
        try arguments.allowOne(of: "dry-run", "finish", "abandon")
        try arguments.allowOne(of: "from", "abandon")
        var settings = ImportSettings()
        settings.acceptsDeletions = arguments.has("accept-deletions")
        settings.topics = try selection(of: "topics", arguments)
        settings.groups = try selection(of: "groups", arguments)
        let source = arguments.has("abandon") ? nil : try ClusterSelection.source(arguments)
        let destination = try KafkaCluster(arguments).settings
        do {
            let run = try ImportRun(
                settings, source: source, destination: destination, printsJSON: arguments.has("json"))
            if arguments.has("abandon") { return try run.abandon(arguments) }
            if arguments.has("finish") { return try run.finish(ignoresSpace: arguments.has("ignore-space")) }
            return try run.copy(isDryRun: arguments.has("dry-run"), ignoresSpace: arguments.has("ignore-space"))
        } catch let error as HoldfastError where error.description.hasPrefix("the source") {
            // The advice for other errors names the flags of the destination.
            throw .failed(error.description + (error.sourceAdvice.map { "\n" + $0 } ?? ""))
        } catch {
            throw CommandError(error)
        }
    }

    private static func selection(of kind: String, _ arguments: Arguments) throws(CommandError) -> NameSelection {
        func pattern(_ flag: String) throws(CommandError) -> NamePattern {
            let text = try arguments.text(flag)
            // A group's name may have a comma, so the pattern also counts as it is.
            let list = NameSelection.splittingAtCommas(text)
            do { return try NamePattern(list == text ? text : "\(list)|\(text)") } catch {
                throw .usage("--\(flag) '\(text)' is not a regular expression: \(error)")
            }
        }
        let included = try pattern(kind)
        let excluded = arguments.has("exclude-" + kind) ? try pattern("exclude-" + kind) : nil
        return NameSelection(
            pattern: NameSelection.splittingAtCommas(try arguments.text(kind)), includes: { try included.matches($0) },
            excludes: { try excluded?.matches($0) == true })
    }
}

extension HoldfastError {
    fileprivate var sourceAdvice: String? {
        switch code {
        case .untrusted:
            "If your own CA signed the source's certificates, pass its certificate with --from-tls-ca FILE."
        case .tlsMismatch: "Check --from-tls and --from-client-certificate."
        case .unreachable where description.hasSuffix("authentication"): "Give the source's user with --from-login."
        case .authenticationFailed: "Check --from-login, its password and --from-sasl-mechanism."
        default: nil
        }
    }
}
