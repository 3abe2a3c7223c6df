# shellcheck shell=bash
# Finds, installs or builds what the commands in cluster/ need. They source this file.
#
# Each function first looks for what is there already, so a second run installs nothing and needs no network.

repository="$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)"
venv="$repository/.venv"
command_name="cluster/$(basename "$0")"

say() { printf '%s\n' "$*" >&2; }

fail() {
    say "$command_name: $*"
    exit 1
}

# Reports a wrong argument and exits with code 2.
refuse() {
    say "$command_name: $*"
    say "try: $command_name --help"
    exit 2
}

# Runs a command as root, with sudo if necessary. Never asks for a password.
as_root() {
    if [ "$(id -u)" -eq 0 ]; then
        "$@"
    else
        sudo -n "$@"
    fi
}

can_be_root() {
    [ "$(id -u)" -eq 0 ] || { command -v sudo >/dev/null && sudo -n true 2>/dev/null; }
}

# Succeeds if the content of the Debian package $1 is there, also if it was not installed as a package.
have_package() {
    case "$1" in
        python3) command -v python3 >/dev/null ;;
        python3-venv) python3 -c 'import ensurepip, venv' 2>/dev/null ;;
        kcat | curl | gcc | g++ | git | shellcheck | openssl | chromium) command -v "$1" >/dev/null ;;
        libc6-dev) printf '#include <stdio.h>\n' | gcc -E -x c - >/dev/null 2>&1 ;;
        librdkafka-dev) printf '#include <librdkafka/rdkafka.h>\n' | gcc -E -x c - >/dev/null 2>&1 ;;
        # Without dpkg-query nothing can be asked about libraries; the build then names those it lacks.
        *)
            ! command -v dpkg-query >/dev/null ||
                dpkg-query -W -f '${Status}' "$1" 2>/dev/null | grep -q 'ok installed'
            ;;
    esac
}

# require_packages NAME...: installs the Debian packages that are missing, or fails and names them.
require_packages() {
    local missing=() name
    for name in "$@"; do
        have_package "$name" || missing+=("$name")
    done
    [ "${#missing[@]}" -eq 0 ] && return 0
    if ! command -v apt-get >/dev/null; then
        fail "missing: ${missing[*]} (names of Debian packages); install their equivalents for this system"
    fi
    if ! can_be_root; then
        fail "missing Debian packages; as root, run: apt-get install ${missing[*]}"
    fi
    say "installing Debian packages: ${missing[*]}"
    local install=(env DEBIAN_FRONTEND=noninteractive apt-get install -y -q --no-install-recommends)
    if ! as_root "${install[@]}" "${missing[@]}" >/dev/null 2>&1; then
        as_root apt-get update -q >/dev/null || fail "apt-get update failed"
        as_root "${install[@]}" "${missing[@]}" >&2 || fail "apt-get could not install: ${missing[*]}"
    fi
    for name in "${missing[@]}"; do
        have_package "$name" || fail "apt-get installed $name, but its programs or headers are still not found"
    done
}

# Tools that the fault suite needs to break a cluster. Only root can use all of them; other users run it without.
require_fault_packages() {
    if [ "$(id -u)" -eq 0 ]; then
        require_packages nftables iproute2 strace gcc libc6-dev libfuse3-dev e2fsprogs
    fi
}

# unpack_package NAME FOLDER: unpacks the Debian package NAME into FOLDER, unless that exists. Installing the package
# would start its service.
unpack_package() {
    local name="$1" folder="$2" download
    [ ! -d "$folder" ] || return 0
    say "unpacking Debian's $name into ${folder#"$repository/"}/"
    rm -rf "$folder.new"
    mkdir -p "$folder.new"
    download=(apt-get download -qq -o APT::Sandbox::User=root "$name")
    (cd "$folder.new" && { "${download[@]}" || { as_root apt-get update -qq && "${download[@]}"; }; } &&
        dpkg-deb --extract ./*.deb .) >&2 || fail "apt-get could not download $name; as root, run: apt-get update"
    mv "$folder.new" "$folder"
}

# Unpacks Debian's RabbitMQ and exports the path of its start script as CLUSTER_RABBITMQ.
require_rabbitmq() {
    require_packages erlang-{base,crypto,eldap,inets,mnesia,os-mon,parsetools,public-key,runtime-tools,ssl} \
        erlang-{syntax-tools,tools,xmerl}
    unpack_package rabbitmq-server "$repository/.build/rabbitmq"
    export CLUSTER_RABBITMQ="$repository/.build/rabbitmq/usr/lib/rabbitmq/bin/rabbitmq-server"
}

# Unpacks Debian's Prometheus and exports the folder of its programs as CLUSTER_PROMETHEUS. Other systems go without.
require_prometheus() {
    command -v apt-get >/dev/null || return 0
    unpack_package prometheus "$repository/.build/prometheus"
    export CLUSTER_PROMETHEUS="$repository/.build/prometheus/usr/bin"
}

# Debian packages that every build needs besides the Swift toolchain. Package.swift names the same libraries.
library_packages=(g++ libc6-dev libssl-dev libpcre2-dev zlib1g-dev liblz4-dev libzstd-dev libsnappy-dev)

# Installs the libraries of a build and puts swift on PATH. Fails if there is no toolchain or an old one.
require_swift() {
    require_packages "${library_packages[@]}"
    if ! command -v swift >/dev/null && [ -x /opt/swift/usr/bin/swift ]; then
        PATH="/opt/swift/usr/bin:$PATH"
        export PATH
    fi
    if ! command -v swift >/dev/null; then
        say "$command_name: no Swift toolchain: swift is neither on PATH nor in /opt/swift/usr/bin"
        say "  Get Swift 6.3 for this system from https://www.swift.org/install/linux/ and unpack it so that"
        say "  /opt/swift/usr/bin/swift exists, or put its usr/bin on PATH. Then run $command_name again."
        exit 1
    fi
    # The programs of an unpacked toolchain need some shared libraries that are not part of it.
    if [[ "$(ldd "$(dirname "$(command -v swift)")"/swift{,-build} 2>/dev/null)" == *'not found'* ]]; then
        require_packages libncurses-dev libcurl4-openssl-dev libxml2-dev
    fi
    local version
    version="$(swift --version 2>&1)" || fail "swift --version failed: $version"
    case "$version" in
        *"Swift version 6."[2-9]* | *"Swift version 6."[1-9][0-9]* | *"Swift version "[7-9]*) ;;
        *) fail "Swift 6.2 or later is needed (Holdfast is tested with 6.3); found: ${version%%$'\n'*}" ;;
    esac
}

# Installs the Python clients at their pinned versions in .venv/. Starts again from an empty folder if the list has
# changed or an earlier installation was interrupted.
require_venv() {
    require_packages python3 python3-venv
    local list="$repository/cluster/lib/requirements.txt" stamp="$venv/requirements.installed"
    if [ -x "$venv/bin/python3" ] && cmp -s "$list" "$stamp" && "$venv/bin/python3" -c '' 2>/dev/null; then
        return 0
    fi
    say "installing the Python clients into .venv/"
    python3 -m venv --clear "$venv" || fail "python3 -m venv failed"
    "$venv/bin/python3" -m pip install --quiet --disable-pip-version-check -r "$list" >&2 \
        || fail "pip could not install the packages in cluster/lib/requirements.txt"
    cp "$list" "$stamp"
}

# discard_stale_build FOLDER CONFIGURATION PATH...: deletes the products of a build if its sources have changed since.
# CONFIGURATION is release or debug; the sources are all files at or below each PATH, relative to the repository.
#
# Without this, programs crash: when the stored properties of a type change, an incremental build does not always
# rebuild the modules that use it.
discard_stale_build() {
    local folder="$1" configuration="$2" stamp="$1/$2-sources" sources
    shift 2
    sources="$(cd "$repository" && find "$@" -type f -print0 | LC_ALL=C sort -z | xargs -0 sha256sum | sha256sum)"
    if [ "$(cat "$stamp" 2>/dev/null)" != "$sources" ]; then
        rm -rf "${folder:?}"/*/"${configuration:?}"
        mkdir -p "$folder"
        printf '%s\n' "$sources" >"$stamp"
    fi
}

# Lets the programs that this shell starts use jemalloc with huge pages, if it is installed. The compiler then takes an
# eighth less time and writes the same code. Call it in a subshell, so that no test runs with it.
use_fast_allocator() {
    if [ -z "$(env LD_PRELOAD=libjemalloc.so.2 true 2>&1)" ]; then
        export LD_PRELOAD=libjemalloc.so.2 MALLOC_CONF=thp:always,metadata_thp:always,dirty_decay_ms:-1
    fi
}

# Builds the release program and exports its path as CLUSTER_HOLDFAST. If that is set already, nothing is built.
require_holdfast() {
    if [ -n "${CLUSTER_HOLDFAST:-}" ]; then
        [ -x "$CLUSTER_HOLDFAST" ] || fail "CLUSTER_HOLDFAST=$CLUSTER_HOLDFAST is not an executable file"
        return 0
    fi
    require_swift
    say "building holdfast (release)"
    discard_stale_build "$repository/.build" release Package.swift Sources
    local build=(swift build --package-path "$repository" -c release --static-swift-stdlib --product holdfast)
    (use_fast_allocator && "${build[@]}") >&2 || fail "the build failed: ${build[*]}"
    CLUSTER_HOLDFAST="$("${build[@]}" --show-bin-path)/holdfast"
    export CLUSTER_HOLDFAST
}

# alone BUILD FOLDER: calls the function BUILD with FOLDER. Another command that builds there waits until it is done.
alone() {
    mkdir -p "$2"
    (
        flock 9
        "$1" "$2" 9>&-
    ) 9>"$2.lock"
}

# Options of all builds for tests.
# - Debug configuration: only debug builds contain the additional checks.
# - Optimised: many Swift tests simulate clusters and would take seven times as long.
# - Whole modules: takes three quarters of the processor time that single files take. The compiler remarks for each
#   module that such a build is not incremental.
# - One thread: the package manager expects an object file for each source file. With whole modules the compiler writes
#   those only if the number of threads is given.
# - No debug information: it takes up to a third of the time. Failed checks still print file and line.
test_options=(-c debug -Xswiftc -O -Xswiftc -whole-module-optimization -Xswiftc -num-threads -Xswiftc 1
    -Xswiftc -disable-batch-mode -debug-info-format none)

# Prints the options with which a build uses test_compiler.sh, one on each line.
compiler_options() {
    # The compiler would look for its libraries beside the front end.
    printf -- '-Xswiftc\n%s\n' -driver-use-frontend-path "$repository/cluster/lib/test_compiler.sh" \
        -resource-dir "$(swiftc -print-target-info | sed -n 's/.*"runtimeResourcePath": "\(.*\)".*/\1/p')"
}

# Exports the options for the build of the Swift tests as CLUSTER_TEST_BUILD, one on each line.
prepare_test_build() {
    local folder="$repository/.build/tests"
    discard_stale_build "$folder" debug Package.swift Sources
    CLUSTER_TEST_BUILD="$(printf '%s\n' --scratch-path "$folder" "${test_options[@]}" && compiler_options)"
    export CLUSTER_TEST_BUILD
}

# Builds a copy of the program with all planted defects, and exports its path as CLUSTER_PLANTED.
require_planted() {
    CLUSTER_PLANTED="$repository/.build/planted/debug/holdfast"
    export CLUSTER_PLANTED
    alone build_planted "$repository/.build/planted"
}

build_planted() {
    local copy="$1/source" build
    discard_stale_build "$1" debug Package.swift Sources cluster/planted.d cluster/lib/planted.py
    [ ! -x "$CLUSTER_PLANTED" ] || return 0
    build=(swift build --package-path "$copy" --scratch-path "$1" "${test_options[@]}" --product holdfast)
    mapfile -t -O "${#build[@]}" build < <(compiler_options)
    say "building holdfast with its planted defects"
    rm -rf "$copy"
    mkdir -p "$copy"
    cp -R "$repository/Package.swift" "$repository/Sources" "$repository/Tests" "$copy"
    python3 "$repository/cluster/lib/planted.py" --plant "$copy" || fail "the defects could not be planted"
    "${build[@]}" >&2 || fail "the build failed: ${build[*]}"
}

# Builds the fuzzer and exports its path as CLUSTER_FUZZER.
require_fuzzer() {
    CLUSTER_FUZZER="$repository/.build/fuzz/holdfast-fuzz"
    export CLUSTER_FUZZER
    alone build_fuzzer "$repository/.build/fuzz"
}

# The package manager builds the modules with instrumentation. Tests/Fuzz and the samples of other tests are compiled
# and linked here, because Package.swift must not contain such flags and libFuzzer has a main function of its own.
# Tests/Fuzz/checksum.c replaces CRC-32C.
build_fuzzer() {
    local folder="$1" build objects sources target products checks="fuzzer,address" package
    sources=(Tests/Fuzz Tests/KafkaWireTests Tests/KafkaGatewayTests Tests/NodeTests Tests/AMQP{Wire,Gateway}Tests)
    package="$(basename "$repository" | tr '[:upper:]' '[:lower:]' | tr -c '[:alnum:]\n' _)"
    discard_stale_build "$folder" release Package.swift Sources Tests/TestSupport
    build=(swift build --package-path "$repository" --scratch-path "$folder" -c release -Xswiftc -enable-testing
        -Xswiftc "-sanitize=$checks" -Xcc -fsanitize=fuzzer-no-link -Xcc -fsanitize=address
        -Xswiftc -assert-config -Xswiftc Debug -Xswiftc -gline-tables-only)
    mapfile -t -O "${#build[@]}" build < <(compiler_options)
    products="$("${build[@]}" --show-bin-path)"
    if [ -x "$CLUSTER_FUZZER" ] && [ -d "$products" ] &&
        [ -z "$(cd "$repository" && find "${sources[@]}" -newer "$CLUSTER_FUZZER" -print -quit)" ]; then
        return 0
    fi
    # If this build fails, an old fuzzer must not be taken for its result.
    rm -f "$CLUSTER_FUZZER"
    say "building the fuzzer"
    for target in Server Simulator TestSupport; do
        "${build[@]}" --target "$target" >&2 || fail "the build failed: ${build[*]} --target $target"
    done
    mapfile -t objects < <(find "$products" -path '*.build/*' -name '*.o' ! -name 'crc32c.c.o')
    (
        cd "$repository"
        use_fast_allocator
        clang -O1 -c -I Sources/CSystem/include Tests/Fuzz/checksum.c -o "$folder/checksum.o"
        swiftc "-sanitize=$checks" -assert-config Debug -O -wmo -parse-as-library -swift-version 6 \
            -module-name Fuzz -package-name "$package" \
            -I "$products/Modules" -Xcc -fmodule-map-file="$products/CSystem.build/module.modulemap" \
            -Xcc -fmodule-map-file="$products/CPage.build/module.modulemap" \
            -Xcc -fmodule-map-file=Sources/COpenSSL/module.modulemap \
            -Xcc -fmodule-map-file=Sources/CPcre2/module.modulemap \
            -Xcc -fmodule-map-file=Sources/CZlib/module.modulemap -Xcc -fmodule-map-file=Sources/CLz4/module.modulemap \
            -Xcc -fmodule-map-file=Sources/CZstd/module.modulemap \
            -Xcc -fmodule-map-file=Sources/CSnappy/module.modulemap -lssl -lcrypto -lpcre2-8 -lz -llz4 -lzstd -lsnappy \
            Tests/Fuzz/*.swift Tests/KafkaWireTests/{Samples+*,Messages,TestValues}.swift \
            Tests/KafkaGatewayTests/Support/*.swift Tests/NodeTests/PeerFrame+Samples.swift \
            Tests/AMQPGatewayTests/Support/*.swift Tests/AMQPWireTests/AMQPMethod+Samples.swift \
            "$folder/checksum.o" "${objects[@]}" \
            -o "$CLUSTER_FUZZER" 2>&1 | sed '/warning: Cannot export local symbol/d' >&2
    ) || fail "linking the fuzzer failed"
}

# Exports the path of the program that an earlier command built, if there is one, so that nothing has to be built.
find_holdfast() {
    if [ -z "${CLUSTER_HOLDFAST:-}" ] && [ -x "$repository/.build/release/holdfast" ]; then
        export CLUSTER_HOLDFAST="$repository/.build/release/holdfast"
    fi
}

# check_arguments PROGRAM COMMAND ARGUMENT...: ends the script if the arguments are wrong or ask for help. It runs
# first, so that nothing is built for a typing error.
# PROGRAM is the Python file below cluster/lib that parses the arguments; COMMAND is its subcommand, or empty.
check_arguments() {
    local program="$1" command="$2" argument
    shift 2
    require_packages python3
    CLUSTER_ONLY_CHECK=1 python3 "$repository/cluster/lib/$program" ${command:+"$command"} "$@" || exit $?
    for argument in "$@"; do
        case "$argument" in -h | --help) exit 0 ;; esac
    done
}

# Runs a command on the nodes. One Python program does this for all scripts, so that they agree on files and ports.
nodes() { python3 "$repository/cluster/lib/command.py" "$@"; }
