#define PCRE2_CODE_UNIT_WIDTH 8
#include "version_text.h"
#include "commit.h"
#include <curl/curl.h>
#include <gnu/libc-version.h>
#include <lz4.h>
#include <nghttp2/nghttp2.h>
#include <openssl/crypto.h>
#include <pcre2.h>
#include <stdio.h>
#include <zlib.h>
#include <zstd.h>

// docker/package defines this in the static program: a line for each Debian package that it has linked. Debian
// backports security fixes without changing the version that a library reports.
extern const char holdfast_linked_packages[] __attribute__((weak));

const char *holdfast_version_text(void) {
    static char text[4096];
    char pcre2[64] = "";
    pcre2_config(PCRE2_CONFIG_VERSION, pcre2);
    // curl_version would call libraries that the static program lacks.
    snprintf(
        text, sizeof text,
        "commit %s\nOpenSSL %s\nlibcurl %s\nnghttp2 %s\nPCRE2 %s\nzlib %s\nLZ4 %s\nZstandard %s\nglibc %s\n%s",
        holdfast_commit_text, OpenSSL_version(OPENSSL_VERSION_STRING), LIBCURL_VERSION,
        nghttp2_version(0)->version_str, pcre2, zlibVersion(), LZ4_versionString(), ZSTD_versionString(),
        gnu_get_libc_version(), holdfast_linked_packages ? holdfast_linked_packages : "");
    return text;
}
