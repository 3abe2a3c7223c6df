import HoldfastCLICore
import HoldfastConfiguration

extension Command {
    static let version = Command(
        "version", "print the version and the cluster levels that it supports"
    ) { _ throws(CommandError) in
        try Output.printAll("holdfast \(Version.text)\ncluster \(Version.levels)\n\(Version.build) build\n")
        return 0
    }
}
