import HoldfastCLICore
import HoldfastCVersion
import HoldfastConfiguration

extension Command {
    static let version = Command(
        "version", "print the version, the supported cluster levels, the commit and the linked libraries",
        examples: ["holdfast version"]
    ) { _ throws(CommandError) in
        let own = "holdfast \(Version.text)\ncluster \(Version.levels)\n\(Version.build) build\n"
        try Output.printAll(own + String(cString: holdfast_version_text()))
        return 0
    }
}
