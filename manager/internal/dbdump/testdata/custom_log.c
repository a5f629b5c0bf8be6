// An extension that, like pg_search or OrioleDB, writes log records which only its own library can replay.
// Its background worker stands for scheduled jobs, and creates the file "acted" during a recovery.
#include "postgres.h"

#include <unistd.h>

#include "access/xlog_internal.h"
#include "access/xloginsert.h"
#include "fmgr.h"
#include "postmaster/bgworker.h"

PG_MODULE_MAGIC;

static void redo(XLogReaderState *record) {}
static void describe(StringInfo text, XLogReaderState *record) {}
static const char *identify(uint8 info) { return "NOTE"; }

static RmgrData manager = {.rm_name = "custom_log", .rm_redo = redo, .rm_desc = describe, .rm_identify = identify};

PGDLLEXPORT void act(Datum argument) {
	if (access("recovery.signal", F_OK) == 0)
		fclose(fopen("acted", "w"));
}

void _PG_init(void) {
	BackgroundWorker worker = {
		.bgw_name = "job", .bgw_function_name = "act", .bgw_library_name = LIBRARY, .bgw_flags = BGWORKER_SHMEM_ACCESS,
		.bgw_start_time = BgWorkerStart_PostmasterStart, .bgw_restart_time = BGW_NEVER_RESTART,
	};
	RegisterBackgroundWorker(&worker);
	RegisterCustomRmgr(RM_EXPERIMENTAL_ID, &manager);
}

PG_FUNCTION_INFO_V1(write_record);

Datum write_record(PG_FUNCTION_ARGS) {
	XLogBeginInsert();
	XLogRegisterData("note", 4);
	XLogInsert(RM_EXPERIMENTAL_ID, 0);
	PG_RETURN_VOID();
}
