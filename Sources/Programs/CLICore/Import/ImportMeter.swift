import HoldfastBytes
import HoldfastKafkaImport

/// Calculates the rate of an import and the time left, from the progress of the last seconds.
struct ImportMeter {
    private static let maximumSamples = 15

    private var samples: [(time: Instant, progress: ImportProgress)] = []

    mutating func add(_ progress: ImportProgress, at time: Instant) {
        samples = samples.suffix(Self.maximumSamples - 1) + [(time, progress)]
    }

    private var progress: ImportProgress? { samples.last?.progress }

    /// Change of `value` for each second; nil until two samples have it.
    private func rate(of value: (ImportProgress) -> Int64?) -> Double? {
        let known = samples.compactMap { sample in value(sample.progress).map { (sample.time, Double($0)) } }
        guard let first = known.first, let last = known.last, first.0 < last.0 else { return nil }
        return (last.1 - first.1) / (last.0 - first.0).fractional(.seconds)
    }

    private var bytesPerSecond: Int64 { Int64(rate(of: \.bytes) ?? 0) }

    /// Nil if the lag is unknown or not shrinking.
    var secondsLeft: Int64? {
        guard let lag = progress?.lag else { return nil }
        if lag == 0 { return 0 }
        return rate(of: \.lag).flatMap { $0 < 0 ? Int64(min((Double(lag) / -$0).rounded(.up), 1e9)) : nil }
    }

    var text: String {
        guard let progress else { return "" }
        let rate = bytesPerSecond > 0 ? " at \(NumberText.bytes(bytesPerSecond))/s" : ""
        var parts = ["copied \(NumberText.bytes(progress.bytes))\(rate)"]
        if let lag = progress.lag, lag > 0 { parts.append("lag \(NumberText.grouped(Int(lag)))") }
        if progress.failures > 0 {
            parts.append("\(NumberText.count(progress.failures, "error")) above")
        } else if progress.delay == nil, progress.lag == 0 || progress.keepsUp {
            parts.append((progress.lag == 0 ? "caught up" : "keeping up") + "; cut over with --finish")
        }
        if let seconds = secondsLeft, seconds > 0 {
            let minutes = seconds.converted(from: .seconds, to: .minutes)
            parts.append(minutes < 2 ? "\(seconds) s left" : "\(minutes) min left")
        }
        if let delay = progress.delay { parts.append("retrying: \(delay.printable)") }
        return parts.joined(separator: ", ")
    }

    var document: Document {
        [
            "event": "progress", "topics": progress?.topics, "partitions": progress?.partitions,
            "records": progress?.records, "bytes": progress?.bytes, "bytesPerSecond": bytesPerSecond,
            "lag": progress?.lag, "secondsLeft": secondsLeft, "retrying": progress?.delay,
            "failures": progress?.failures,
        ]
    }
}
