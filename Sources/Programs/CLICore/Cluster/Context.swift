/// A cluster whose addresses and credentials are saved under a name. Commands then need only this name.
struct Context: Equatable {
    /// The cluster that `cluster/up` starts. This context exists even if the file of contexts does not have it.
    static let local = Context(
        name: "local",
        values: ["bootstrap": PortKind.kafka.local, "admin": PortKind.admin.local])

    /// Names of the settings that a context can have, in the order in which the file lists them.
    static let settings = Flag.cluster.map(\.name).filter { $0 != "context" && !$0.hasPrefix("timeout") } + ["password"]

    let name: String
    /// Values of the settings that are given, by their names in `settings`.
    var values: [String: String]

    static func isName(_ text: some StringProtocol) -> Bool {
        !text.isEmpty && text.allSatisfy { $0.isLetter || $0.isNumber || "-_.".contains($0) }
    }

    func password() throws(CommandError) -> String? {
        if let file = values["password-file"] { return try Password.read(file: file) }
        return values["password"]
    }
}
