import Glibc

/// The defect that this process has. `cluster/dev/planted` copies this file into each module that a patch changes.
enum Planted {
    private static let name = getenv("PLANTED_BUG_NAME").map { String(cString: $0) }

    static func has(_ defect: String) -> Bool { name == defect }
}
