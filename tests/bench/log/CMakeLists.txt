understudy_benchmark(log_bench SOURCES log_bench.cpp log_load.cpp append_cost.cpp LINK understudy::live)
understudy_benchmark(state_memory SOURCES state_memory.cpp LINK understudy::runtime)
understudy_benchmark(restart_bench SOURCES restart_bench.cpp LINK understudy::actors understudy::live understudy::rocks)
