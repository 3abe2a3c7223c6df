// swift-system has a target with this name, so Holdfast must not have one.

/// Writes a line to standard output at once.
void say(const char *line);
