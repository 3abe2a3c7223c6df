import HoldfastAdminCore
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastMonitoring
import HoldfastNode
import HoldfastSystemIO

/// Requests that import and export definitions, and the import of `definitions-file`. No body is logged.
package final class DefinitionResource: AdminHandler {
    /// Path of the only request whose body may be large. A worker thread parses it.
    package static let importPath: ByteString = "/definitions/import"

    package let context: AdminContext

    package init(_ context: AdminContext) { self.context = context }

    package func load(_ parameters: inout Parameters, _ respond: @escaping Responder) throws(AdminError) {
        let done: ImportCompletion = { result in
            respondToErrors(respond) { () throws(AdminError) in respond(try result.get().document.response) }
        }
        importDefinitions(done) { [body = parameters.body] () throws(AdminError) in
            var parameters = try Parameters(path: Self.importPath, body: body)
            let options = ImportOptions(
                host: try parameters.shortString("vhost"), isDryRun: try parameters.flag("dryRun"),
                skipsProblems: try parameters.flag("skipProblems"),
                mayRemoveMessages: try parameters.flag("removeMessages"))
            let definitions = Document(parameters.take("definitions"))
            try parameters.finish()
            return try DefinitionFile(definitions.members, options)
        }
    }

    package func export(_ parameters: inout Parameters, _ respond: @escaping Responder) throws(AdminError) {
        let host = try parameters.shortString("vhost")
        try parameters.finish()
        exportDefinitions(of: host, respond)
    }

    package func progress(_ parameters: inout Parameters, _ respond: @escaping Responder) throws(AdminError) {
        try readQueues(parameters, respond) { [self] _ in respond(broker.lastImport.document.response) }
    }

    /// Imports `file` as soon as this node leads, unless an import has succeeded in the cluster by then.
    package func importOnce(_ file: ByteSlice) {
        guard !broker.lastImport.hasSucceeded else { return }
        let retry = { [self] in _ = context.loop.schedule(after: .milliseconds(50)) { self.importOnce(file) } }
        guard replica.leader != nil else { return retry() }
        if context.startup?.owesFirstUser == true { return retry() }
        importDefinitions(file, ImportOptions(responseTime: .days(1))) { [logger = context.logger] result in
            do throws(AdminError) {
                let report = try result.get()
                for note in report.notes { logger.warning("definitions-file", ["note": note]) }
                if let problem = report.refusal ?? report.failure { throw .badRequest(problem) }
            } catch {
                if error.status == 503 { return retry() }
                logger.error(
                    "definitions-file has not been imported, so no clients are being served", ["reason": error.message])
            }
        }
    }
}

extension AdminHandler {
    /// Error for the requests of clients while the node waits for the import of `definitions-file`; otherwise nil.
    package var missingDefinitions: AdminError? {
        hub.awaitsImport ? AdminError(503, "not-ready", GatewayHub.importReason) : nil
    }
}
