understudy_test(config_test LABEL unit SOURCES endpoint_test.cpp config_test.cpp config_errors_test.cpp command_line_test.cpp singleton_config_test.cpp address_config_test.cpp
                users_file_test.cpp container_config_test.cpp
                LINK understudy::runtime)
