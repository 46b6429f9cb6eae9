# The programs that report.py runs. `make benchmarks` builds them with -O2.
foreach(folder calls entity features http kv lines log)
  add_subdirectory(${folder})
endforeach()
add_custom_target(benchmarks)
add_dependencies(benchmarks actor_calls counter counter_lines entity_messages feature_nodes feature_peers kv kv_idle_bench
                 kv_throughput_bench open_loop orders parallel_handlers restart_bench)
if(TARGET kv_etcd_load)
  add_dependencies(benchmarks kv_etcd_load)
endif()
