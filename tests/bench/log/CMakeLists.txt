understudy_benchmark(restart_bench SOURCES restart_bench.cpp LINK understudy::actors understudy::live understudy::rocks)
