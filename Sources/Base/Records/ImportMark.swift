import HoldfastBytes

/// Value of the topic setting `holdfast.import`, which says from where `holdfast import kafka` has copied the topic.
/// Its text is `STATE:NUMBER:TOPIC-ID:CLUSTER-ID`, such as `copying:1799184000000:CQ61ZjvgTJO2dkSwugL35g:production`.
package struct ImportMark: Equatable, Sendable {
    package enum State: Equatable, Sendable {
        /// The topic accepts only imported records. It was created at `since`, in milliseconds since 1970.
        case copying(since: Int64)
        /// The cutover is complete. `endSum` is the sum of the end offsets at that time. It shows whether a forgotten
        /// producer has written to the source later.
        case finished(endSum: Int64)
    }

    package static let settingName: ByteString = "holdfast.import"
    /// Name of the setting that says how the copy differs from its source.
    package static let failureName: ByteString = "holdfast.import.failure"

    package var state: State
    /// Id of the source's topic, as Kafka's tools print it.
    package let topicID: ByteString
    package let clusterID: ByteString

    package init(_ state: State, topicID: ByteString, clusterID: ByteString) {
        self.state = state
        self.topicID = topicID
        self.clusterID = clusterID
    }

    /// Parses the value of the setting; nil if it is not a mark.
    package init?(_ text: ByteString) {
        let parts = text.split(separator: ":")
        guard parts.count >= 4, parts[0] == "copying" || parts[0] == "finished", let number = Int64(parts[1])
        else { return nil }
        self.init(
            parts[0] == "copying" ? .copying(since: number) : .finished(endSum: number), topicID: parts[2],
            clusterID: Array(parts[3...]).joined(separator: ":"))
    }

    package var isFinished: Bool { if case .finished = state { true } else { false } }

    package var text: ByteString {
        switch state {
        case .copying(let time): "copying:\(time):\(topicID):\(clusterID)"
        case .finished(let sum): "finished:\(sum):\(topicID):\(clusterID)"
        }
    }
}
