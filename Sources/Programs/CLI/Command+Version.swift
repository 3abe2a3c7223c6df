import HoldfastCLICore
import HoldfastConfiguration

extension Command {
    static let version = Command(
        "version", "print the version and the supported cluster levels",
        examples: ["holdfast version"]
    ) { _ throws(CommandError) in
        try Output.printAll("holdfast \(Version.text)\ncluster \(Version.levels)\n\(Version.build) build\n")
        return 0
    }
}
