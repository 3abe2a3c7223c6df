import HoldfastBytes
import HoldfastReports

/// Error that the admin port has returned. `code` is for programs, `message` for people.
package struct AdminErrorResponse: Sendable {
    package let code: String
    package let message: String

    /// Whether the change was not made, and a retry can succeed.
    var isTemporary: Bool {
        ["no-leader", "not-ready", "transferring", "change-pending", "no-quorum", "unreachable", "not-formatted"]
            .contains(code)
    }

    /// Whether the change may have been made despite the error.
    var isOutcomeUnknown: Bool { code == "outcome-unknown" || code == "no-answer" }
}

extension AdminErrorResponse {
    package init(_ response: BlockingHTTP.Response) {
        let text = response.body.withUnsafeBytes { String(decoding: $0, as: UTF8.self) }
        do throws(JSONError) {
            let document = Report<ErrorFields>(json: try JSONValue(parsing: text))
            self.init(code: document.code, message: document.error ?? text)
        } catch {
            let line = text.prefix(200).split(whereSeparator: \.isNewline).joined(separator: " ")
            self.init(code: "", message: "HTTP status \(response.status): \(line)")
        }
    }
}
