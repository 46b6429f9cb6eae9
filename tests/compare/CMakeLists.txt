understudy_test(compare_test LABEL sim SOURCES results_test.cpp load_generator_test.cpp compare_test.cpp baselines_test.cpp agreement_test.cpp node_processes_test.cpp
                LINK understudy::compare understudy::record_counter)
