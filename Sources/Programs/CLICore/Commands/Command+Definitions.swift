import HoldfastBytes
import HoldfastReports
import HoldfastSystemIO

extension Command {
    static let definitionsImport = Command(
        "definitions import", "import users, queues and policies from RabbitMQ",
        flags: [
            Flag(
                "file", "FILE", "definitions in RabbitMQ's JSON format, or - for standard input", need: .required,
                isOperand: true),
            Flag(switch: "dry-run", "show what would change without changing it"),
            Flag(switch: "skip-problems", "skip definitions that cannot be imported"),
            Flag(switch: "yes", "continue even if policies would remove messages or expire queues"),
            Flag("vhost", "NAME", "import into this virtual host, without users"), .json,
        ] + Flag.cluster,
        details: """
            The whole file is validated first. If there is a problem, nothing is changed and the exit code is 1. An
            import deletes nothing and is safe to run again. It overwrites users, permissions and policies that have the
            same name.
            """,
        examples: ["holdfast definitions import definitions.json --dry-run"]
    ) { arguments throws(CommandError) in
        let path = try arguments.text("file")
        let text = try readDefinitions(path == "-" ? TextFile.standardInput : path, limit: 32 << 20)
        let definitions: JSONValue
        do throws(JSONError) { definitions = try JSONValue(parsing: text) } catch { throw .failed("\(path): \(error)") }
        var admin = try QueueAdmin(arguments)
        // A node closes the connection of a large request without the admin token. A small request gets the reason.
        let nothing = JSONValue.object([("queues", .array([]))])
        _ = try admin.post("/definitions/import", [("definitions", nothing), ("dryRun", .bool(true))])
        let options = [("dryRun", "dry-run"), ("skipProblems", "skip-problems"), ("removeMessages", "yes")]
            .map { ($0, JSONValue.bool(arguments.has($1))) }
        let report = try admin.post(
            "/definitions/import", options + [("definitions", definitions)], as: ImportFields.self)
        _ = try admin.print(report, or: QueueText.importReport(report))
        if let refusal = report.refusal { throw .failed("nothing was changed: \(refusal.printable)") }
        if !arguments.has("dry-run") { try awaitImport(report.progress ?? [:], arguments) }
        let result =
            arguments.has("dry-run") ? "nothing was changed\n" : "imported \(path == "-" ? "the definitions" : path)\n"
        if !arguments.has("json") { try Output.printAll(result) }
        return 0
    }

    static let definitionsExport = Command(
        "definitions export", "export users, queues and policies in RabbitMQ's format",
        flags: [
            Flag("file", "FILE", "new file, or - for standard output", need: .required, isOperand: true),
            Flag("vhost", "NAME", "export only this virtual host, without users"),
        ] + Flag.cluster,
        details: """
            The file contains password hashes, so only its owner can read it. Messages and ACLs are not exported.
            """,
        examples: ["holdfast definitions export definitions.json"]
    ) { arguments throws(CommandError) in
        var admin = try QueueAdmin(arguments)
        let path = try arguments.text("file")
        let definitions = try admin.post("/definitions/export", as: ExportFields.self)
        // A real hash has at least 48 characters. A short text stands for a password that only SCRAM can check.
        for user in definitions.users where user.passwordHash.utf8.count < 48 {
            Console.error("user \(user.cell(\.name)) was exported without a password")
        }
        let text = definitions.jsonValue.encoded + "\n"
        if path == "-" { return try admin.print(definitions, or: text) }
        do throws(CommandError) { try TextFile.write(text, to: path, mode: 0o600) } catch {
            throw .failed("\(path): \(error.reason)")
        }
        return try admin.print(definitions, or: "wrote \(path)\n")
    }

    package static func readDefinitions(_ path: String, limit: Int) throws(CommandError) -> String {
        do { return try TextFile.read(path, limit: limit).string } catch {
            throw .failed("definitions file \(path): \(error.reason)")
        }
    }

    private static func awaitImport(_ first: Report<ImportProgressFields>, _ arguments: Arguments) throws(CommandError)
    {
        var nodes = try AdminNodes(arguments)
        var progress = first
        while progress.remaining > 0 {
            SystemClock.sleep(for: .milliseconds(100))
            progress = try nodes.request("/definitions/progress", as: ImportProgressFields.self)
            guard progress.number == first.number else {
                throw .failed("another import has started, so the result of this one is unknown; repeat the command")
            }
        }
        guard let failure = progress.failure?.printable else { return }
        let count = progress.cell(\.failed)
        throw .failed(
            "imported all but \(count) definitions, which conflicted with changes by other clients; first: \(failure)")
    }
}

extension QueueText {
    fileprivate static func importReport(_ report: Report<ImportFields>) -> String {
        var text = TextTable(
            report.sections, [("DEFINITIONS", \.name), ("NEW OR CHANGED", \.changed), ("UNCHANGED", \.unchanged)]
        ).text
        if report.effect.queues != 0 { text += effect(ofPolicy: report.effect) }
        for note in report.notes { text += "note: \(note.printable)\n" }
        let problems = report.problems
        for problem in problems { text += "problem: \(problem.printable)\n" }
        let more = Int(report.problemCount) - problems.count
        return more > 0 ? text + "and \(NumberText.count(more, "more problem"))\n" : text
    }
}

/// The part of RabbitMQ's definitions file that the export looks at.
private enum ExportFields {
    enum User {
        static var name: Field<String> { Field() }
        static var passwordHash: Field<String> { Field("password_hash") }
    }

    static var users: Field<[Report<User>]> { Field() }
}
