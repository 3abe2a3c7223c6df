/* Unwind tables are a tenth of the static program. It does not use them: Swift throws errors without unwinding, and
   keeps frame pointers for backtraces. The end marker stays, because the C runtime registers the tables. */
SECTIONS { /DISCARD/ : { EXCLUDE_FILE(*crtbeginT.o *crtend.o) *(.eh_frame) } } INSERT AFTER .text;
