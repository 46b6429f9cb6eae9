# Fuzz targets. Every build replays the seeds and the regression inputs. With UNDERSTUDY_FUZZERS
# (`make fuzz` and `make sanitize`), clang also builds the targets with libFuzzer and sanitizers, regardless of the
# project's compiler, and ctest runs each fuzzer.
if(UNDERSTUDY_FUZZERS)
  find_program(FUZZ_COMPILER NAMES clang++-14 clang++ REQUIRED)
  add_custom_target(fuzzers)
endif()
set(FUZZ_SECONDS 10 CACHE STRING "How long ctest runs each fuzz target")

set(schema_root ${CMAKE_BINARY_DIR}/schemas)
set(fuzz_flags -std=c++20 -O1 -g -fsanitize=fuzzer,address,undefined -fno-sanitize-recover=all -DTOML_HEADER_ONLY=0
    -I${PROJECT_SOURCE_DIR} -I${PROJECT_SOURCE_DIR}/runtime/include -isystem ${schema_root})

# Compiles ${base}/${source} with the fuzzer flags and appends the object file to the list that
# `result` names.
function(fuzz_object base source schemas result)
  string(MAKE_C_IDENTIFIER ${source} name)
  set(object ${CMAKE_CURRENT_BINARY_DIR}/${name}.o)
  add_custom_command(
    OUTPUT ${object}
    COMMAND ${CMAKE_CXX_COMPILER_LAUNCHER} ${FUZZ_COMPILER} ${fuzz_flags} -MD -MF ${object}.d -x c++
            -c ${base}/${source} -o ${object}
    DEPENDS ${schemas} DEPFILE ${object}.d COMMENT "Fuzzing ${source}" VERBATIM)
  set(${result} ${${result}} ${object} PARENT_SCOPE)
endfunction()

# Builds the libFuzzer executable and registers a ctest test that runs the executable.
function(fuzz_program name work)
  set(program ${CMAKE_BINARY_DIR}/tests/${name}_fuzz)
  set(objects)
  foreach(source IN LISTS arg_SOURCES arg_PRODUCT)
    fuzz_object(${PROJECT_SOURCE_DIR} ${source} "${arg_LINK}" objects)
  endforeach()
  foreach(schema IN LISTS arg_SCHEMAS)
    fuzz_object(${schema_root} ${schema}.capnp.c++ "${arg_LINK}" objects)
  endforeach()
  add_custom_command(OUTPUT ${program}
                     COMMAND ${FUZZ_COMPILER} ${fuzz_flags} ${objects} ${arg_LIBRARIES} -o ${program}
                     DEPENDS ${objects} COMMENT "Linking the fuzz target ${name}" VERBATIM)
  add_custom_target(${name}_fuzz ALL DEPENDS ${program})
  add_dependencies(fuzzers ${name}_fuzz ${name}_seeds)
  add_test(NAME ${name}_fuzz
           COMMAND ${CMAKE_COMMAND} -DFUZZER=${program} -DSEEDS=${work}-seeds -DCORPUS=${work}-corpus
                   -DSECONDS=${FUZZ_SECONDS} -P ${CMAKE_CURRENT_SOURCE_DIR}/run_fuzzer.cmake)
  math(EXPR timeout "${FUZZ_SECONDS} + 60")
  set_tests_properties(${name}_fuzz PROPERTIES LABELS unit TIMEOUT ${timeout}
                       FIXTURES_REQUIRED ${name}_seeds)
endfunction()

# Defines a fuzz target and the program that writes and replays its seeds:
#   fuzz_target(name SOURCES paths-from-root... LINK libraries... PRODUCT paths... SCHEMAS ... LIBRARIES -lx...)
# The libFuzzer executable is built from PRODUCT, SCHEMAS and LIBRARIES instead of LINK.
# tests/fuzz/<name>_seeds.cpp writes the seeds. Add each input that has caused a crash to that file.
function(fuzz_target name)
  cmake_parse_arguments(arg "" "" "SOURCES;PRODUCT;SCHEMAS;LINK;LIBRARIES" ${ARGN})
  set(work ${CMAKE_CURRENT_BINARY_DIR}/${name})
  list(TRANSFORM arg_SOURCES PREPEND ${PROJECT_SOURCE_DIR}/ OUTPUT_VARIABLE sources)

  understudy_test_program(${name}_seeds PRECOMPILED us_precompiled_for_tests SOURCES ${name}_seeds.cpp ${sources} LINK ${arg_LINK})
  target_compile_options(${name}_seeds PRIVATE ${test_compile_options})
  target_link_libraries(${name}_seeds PRIVATE GTest::gmock)  # For the precompiled headers.
  understudy_test_run(${name}_seeds LABEL unit COMMAND $<TARGET_FILE:${name}_seeds> ${work}-seeds)
  set_tests_properties(${name}_seeds PROPERTIES FIXTURES_SETUP ${name}_seeds)
  if(UNDERSTUDY_FUZZERS)
    fuzz_program(${name} ${work})
  endif()
endfunction()

fuzz_target(frames
            SOURCES tests/fuzz/frames_fuzz.cpp tests/fuzz/frame_traversal.cpp LINK us_messages
            PRODUCT messages/frame.cpp messages/well_formed.cpp messages/wire.cpp
            SCHEMAS messages/frame messages/link messages/request messages/leader_follower messages/status
                    messages/snapshot messages/crash
            LIBRARIES -lcapnp -lkj -lxxhash)
fuzz_target(resp
            SOURCES tests/fuzz/resp_fuzz.cpp LINK us_kv_parts
            PRODUCT apps/kv/resp/resp_parser.cpp apps/kv/resp/inline_words.cpp apps/kv/commands/numbers.cpp
            LIBRARIES -lcapnp -lkj)
fuzz_target(users
            SOURCES tests/fuzz/users_fuzz.cpp LINK us_runtime
            PRODUCT runtime/core/users/user_table.cpp runtime/core/config/toml_file.cpp runtime/core/config/toml_reader.cpp
                    runtime/core/config/variables.cpp runtime/core/calls/principal.cpp
            LIBRARIES -lcrypto -lfmt -ltomlplusplus)
fuzz_target(crdt
            SOURCES tests/fuzz/crdt_fuzz.cpp LINK us_actors
            PRODUCT actors/replication/multi_writer/crdt/cells.cpp actors/replication/multi_writer/crdt/entry.cpp actors/replication/multi_writer/crdt/sibling_store.cpp
                    actors/replication/multi_writer/crdt/records.cpp actors/replication/multi_writer/crdt/version_vector.cpp
                    actors/replication/multi_writer/crdt/counters/reset_log.cpp actors/replication/multi_writer/crdt/absent_revisions.cpp
                    actors/replication/multi_writer/crdt/stored_cells.cpp actors/replication/multi_writer/crdt/record_cache.cpp
                    runtime/storage/state/prefix_index.cpp
                    runtime/storage/state/memory_state.cpp runtime/storage/state/slot_table.cpp
                    runtime/storage/state/record_heap.cpp runtime/storage/state/slot_tree.cpp
                    runtime/storage/state/keyed_hash.cpp runtime/core/records/key_hash.cpp
            LIBRARIES -lxxhash)
fuzz_target(tls
            SOURCES tests/fuzz/tls_fuzz.cpp LINK us_live
            PRODUCT runtime/core/transport/tls_channel.cpp runtime/core/transport/tls_credentials.cpp runtime/core/transport/pem.cpp
                    runtime/live/net/tls/certificate_authority.cpp runtime/live/net/datagrams/datagram_keyring.cpp
                    runtime/core/transport/socket.cpp runtime/core/transport/posix_error.cpp runtime/core/config/endpoint.cpp
                    runtime/core/config/ip_prefix.cpp runtime/live/posix/atomic_file.cpp
            LIBRARIES -lssl -lcrypto -lfmt)
fuzz_target(json
            SOURCES tests/fuzz/json_fuzz.cpp tests/fuzz/reference_json.cpp LINK us_runtime test_schemas
            PRODUCT runtime/core/json/json_decoder.cpp runtime/core/json/json_document.cpp runtime/core/json/json_encoder.cpp
                    runtime/core/records/compiled_schema.cpp
                    runtime/core/records/unknown_fields.cpp
            SCHEMAS tests/runtime/core/json/json_test
            LIBRARIES -lcapnp -lkj -lfmt -lsimdjson)
fuzz_target(capnp
            SOURCES tests/fuzz/capnp_fuzz.cpp LINK us_runtime test_schemas
            PRODUCT runtime/core/transport/capnp_body.cpp runtime/core/records/unknown_fields.cpp runtime/core/records/record.cpp
                    messages/flat_copy.cpp
                    runtime/core/calls/request_budget.cpp
                    runtime/core/json/json_decoder.cpp runtime/core/json/json_document.cpp runtime/core/json/json_encoder.cpp
                    runtime/core/records/compiled_schema.cpp
            SCHEMAS tests/runtime/core/json/json_test
            LIBRARIES -lcapnp -lkj -lfmt -lsimdjson)
fuzz_target(http
            SOURCES tests/fuzz/http_fuzz.cpp LINK us_live
            PRODUCT runtime/live/net/http/request_parser.cpp runtime/core/transport/message.cpp runtime/core/transport/kj_support.cpp
                    runtime/core/json/json_decoder.cpp runtime/core/json/json_document.cpp runtime/core/json/json_encoder.cpp
                    runtime/core/records/compiled_schema.cpp
                    runtime/core/records/unknown_fields.cpp
            SCHEMAS messages/http
            LIBRARIES -lcapnp -lkj-http -lkj-async -lkj -lfmt -lsimdjson)
fuzz_target(dns
            SOURCES tests/fuzz/dns_fuzz.cpp tests/actors/failover/active_active/dns/sample_zone.cpp LINK us_dns understudy::ldns
            PRODUCT actors/failover/active_active/dns/answer_table.cpp actors/failover/active_active/dns/respond.cpp actors/failover/active_active/dns/rotation.cpp actors/failover/active_active/dns/zone.cpp
                    runtime/core/config/ip_prefix.cpp
            LIBRARIES -lldns -lfmt)
