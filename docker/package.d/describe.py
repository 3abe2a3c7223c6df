"""describe.py manual|settings PROGRAM: prints the manual page or the commented configuration file.

Both are made from the help of PROGRAM, so they have every command and every setting of that build.
"""

import datetime
import re
import subprocess
import sys
import textwrap
from collections import Counter

SETTINGS_HEAD = """\
# Settings of a Holdfast node. It reads them when it starts: systemctl restart holdfast
#
# Every node needs node-id and peers. It listens only on 127.0.0.1 until the settings *-listen say otherwise.
# /usr/share/doc/holdfast/Operations/Installation.md sets up a cluster.
#
# A line '#name = value' shows the default. Capitals stand for the value of a setting without a fixed default.
# Each name may be set only once.
"""
PACKAGED = {"data": "/var/lib/holdfast"}

MANUAL_END = r""".SH EXIT STATUS
0 means success, 1 a failure, and 2 wrong arguments or settings.
.SH FILES
.TP
.I /etc/holdfast/holdfast.conf
settings of the node that the systemd unit
.B holdfast
starts
.TP
.I /var/lib/holdfast
data directory of that node, with the cluster key
.TP
.I /etc/holdfast/spool.env
flags of the spool that the systemd unit
.B holdfast\-spool
starts; its data is in
.I /var/lib/holdfast\-spool
.TP
.I /usr/share/holdfast/monitoring
scrape configuration and alert rules for Prometheus, and a dashboard for Grafana
.SH SEE ALSO
.I /usr/share/doc/holdfast/Operations/Installation.md
sets up a cluster. The pages beside it describe operation, security, backups and upgrades."""


def help_of(program, command=""):
    """Paragraphs of a help page."""
    done = subprocess.run([program, "help", *command.split()], stdout=subprocess.PIPE, text=True, check=True)
    return done.stdout.strip().split("\n\n")


def rows(table):
    """(left, right) of each row below the title of a table. The right side may be on a line of its own."""
    return re.findall(r"^  (\S.*?)(?:  +|\n +)(\S.*)$", table, re.MULTILINE)


def settings(program):
    yield SETTINGS_HEAD
    for left, right in rows(next(part for part in help_of(program, "serve") if part.startswith("flags:"))):
        name, placeholder = left.removeprefix("--").split()
        words, default = re.fullmatch(r"(.*?)(?: \[(.*)\])?", right).groups()
        if name == "config":
            continue
        if default and "|" in placeholder:
            words += f" ({placeholder})"
        yield textwrap.fill(words[0].upper() + words[1:], 100, initial_indent="# ", subsequent_indent="# ")
        yield f"{name} = {PACKAGED[name]}\n" if name in PACKAGED else f"#{name} = {default or placeholder}\n"


def roff(text):
    """Text in which no character has a meaning for the formatter."""
    for plain, escaped in (("\\", r"\e"), ("-", r"\-"), ("'", r"\(aq"), ("`", r"\(ga"), ("~", r"\(ti"), ("…", "...")):
        text = text.replace(plain, escaped)
    return re.sub(r"^\.", r"\\&.", text, flags=re.MULTILINE)


def flag_list(table):
    for left, right in rows(table):
        yield f".TP\n\\fB{roff(left)}\\fR\n{roff(right)}"


def command_section(command, page, shared):
    """Lines for one command. `shared` has the titles of the tables of flags that have a section of their own."""
    summary, usage, *parts = page
    yield f".SS {roff(command)}\n{roff(summary)}\n.PP\n\\fB{roff(usage.removeprefix('usage: '))}\\fR"
    for part in parts:
        if part in shared:
            yield f".PP\nCluster flags: see {shared[part]}."
        elif part.startswith(("flags:", "cluster flags")):
            yield from flag_list(part)
        else:
            # Lines of a list or a table stay apart. Other lines are filled.
            yield ".PP\n" + roff(part).replace("\n", "\n.br\n" if "  " in part else "\n")


def manual(program):
    title, usage, commands, *_ = help_of(program, "--all")
    version, purpose = title.split(": ", 1)
    yield f'.TH HOLDFAST 1 {datetime.date.today()} "{version}"\n.nh\n.ad l'
    yield f".SH NAME\nholdfast \\- {roff(purpose.rstrip('.'))}"
    yield f".SH SYNOPSIS\n{roff(usage.removeprefix('usage: '))}"
    yield ".SH DESCRIPTION\nOne program runs a node and uses a cluster. It has these commands:\n.PD 0"
    for command, summary in rows(commands):
        yield f".TP 22\n.B {roff(command)}\n{roff(summary)}"
    yield ".PD\n.SH COMMANDS\nDefaults are in square brackets."
    pages = {command: help_of(program, command) for command, _ in rows(commands)}
    tables = Counter(part for page in pages.values() for part in page if part.startswith("cluster flags"))
    shared = {table: "CLUSTER FLAGS" for table, count in tables.items() if count > 1}
    for command, page in pages.items():
        yield from command_section(command, page, shared)
    for table, title in shared.items():
        yield f".SH {title}\n{roff(table.splitlines()[0].replace('cluster', 'Cluster', 1))}"
        yield from flag_list(table)
    yield MANUAL_END


if __name__ == "__main__":
    print("\n".join({"manual": manual, "settings": settings}[sys.argv[1]](sys.argv[2])))
