/// What an import is about to do. Making the plan changes nothing on either side.
package struct ImportPlan {
    package struct Topic {
        package let name: String
        package let partitions: Int
        /// Whether an earlier run has created the topic.
        package let isResumed: Bool
        /// Size of one replica, with its records in tiered storage, in bytes; nil if unknown.
        package var bytes: Int64?
        /// Whether `bytes` comes from samples.
        package var isEstimate = false
        /// Settings that Holdfast does not support, as NAME=VALUE.
        package var skippedSettings: [String] = []
    }

    package var sourceID = ""
    package var topics: [Topic] = []
    /// Topics that are past their cutover.
    package var finishedTopics: [String] = []
    /// Groups whose offsets are copied.
    package var groups: [String] = []
    /// Groups that have offsets in the topics, but are not selected.
    package var unselectedGroups: [String] = []
    /// Those of `groups` that are share groups.
    package var shareGroups: [String] = []
    /// Topics with which the source runs itself. They are left out.
    package var vendorTopics: [String] = []
    /// Changes that the user must make, so that the applications go on.
    package var changes: [String] = []
    /// Bytes that each node still has to store; nil if unknown.
    package var neededBytes: Int64?
    /// Free space on the fullest node, in bytes; nil if unknown.
    package var freeBytes: Int64?
    /// Reason why a size is unknown.
    package var sizeProblem: String?

    /// Whether the records fit into the free space, with a tenth of it to spare; nil if unknown.
    package var fits: Bool? { neededBytes.flatMap { needed in freeBytes.map { needed <= $0 - $0 / 10 } } }
}
