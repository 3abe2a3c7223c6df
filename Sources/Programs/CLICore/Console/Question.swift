import Glibc
import HoldfastBytes

extension Flag {
    package static let yes = Flag(switch: "yes", "skip the confirmation prompt, which appears only on a terminal")
}

extension Arguments {
    /// Whether a person can answer a question, and has not given `--yes`.
    var asksFirst: Bool { !has("yes") && isatty(STDIN_FILENO) == 1 && isatty(STDERR_FILENO) == 1 }

    /// Names the cluster and asks `question`, if `asksFirst`. Throws unless the answer is yes.
    func confirm(_ question: String) throws(CommandError) {
        if asksFirst { try confirm(question, about: "Cluster: \(try ClusterSelection(self).title)") }
    }

    /// Prints `subject` and asks `question`, if `asksFirst`. Throws unless the answer is yes.
    package func confirm(_ question: String, about subject: String) throws(CommandError) {
        guard asksFirst else { return }
        Progress.show(nil)
        Console.error("\(subject)\n\(question.printable)? [y/N]", terminator: " ")
        guard ["y", "yes"].contains(readLine()?.lowercased().filter { !$0.isWhitespace }) else {
            throw .failed("nothing was changed")
        }
    }
}
