# Usage: cmake -DFUZZER=... -DSEEDS=... -DCORPUS=... -DSECONDS=n -P run_fuzzer.cmake
#
# Runs a fuzzer for SECONDS seconds, starting from the seeds. New inputs are kept in CORPUS, so that
# the next run resumes from there. An input that causes a crash is written to ${CORPUS}-crashes.
# Add such an input to the seeds.
file(MAKE_DIRECTORY ${CORPUS} ${CORPUS}-crashes)
execute_process(COMMAND ${FUZZER} -max_total_time=${SECONDS} -timeout=10 -rss_limit_mb=2048 -max_len=4096
                        -print_final_stats=1 -artifact_prefix=${CORPUS}-crashes/ ${CORPUS} ${SEEDS}
                RESULT_VARIABLE failed)
if(failed)
  message(FATAL_ERROR "the fuzzer failed (${failed}); its input is in ${CORPUS}-crashes")
endif()
