understudy_benchmark(simulation_bench SOURCES simulation_bench.cpp LINK understudy::simulator benchmark::benchmark)
understudy_benchmark(simulated_cluster_bench SOURCES cluster_bench.cpp LINK understudy::cluster_hashes)
understudy_benchmark(simulation_memory_bench SOURCES memory_bench.cpp LINK understudy::testkit understudy::record_counter)
