import HoldfastBytes

extension Duration {
    /// Like `readable`, for estimates: from one minute on, the seconds are left out.
    package var roughly: String {
        let minutes = wholeSeconds.converted(from: .seconds, to: .minutes)
        return (minutes > 0 ? Duration.minutes(minutes) : Duration.seconds(wholeSeconds)).readable
    }
}
