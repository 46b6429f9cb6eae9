understudy_benchmark(checkers_bench SOURCES checkers_bench.cpp ../../runtime/checkers/random_history.cpp
                     LINK understudy::checkers)
