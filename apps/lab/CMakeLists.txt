# The `lab` program runs experiments on clusters and checks client histories. Each subcommand has
# its own header and source file.
add_subdirectory(compare)
understudy_schemas(TARGET lab_schemas FILES notes.capnp register.capnp)
understudy_executable(lab SOURCES main.cpp check_command.cpp simulate_command.cpp simulate_config.cpp
                          register_run.cpp register_service.cpp notes_service.cpp
                      LINK understudy::checkers understudy::testkit understudy::compare lab_schemas
                           fmt::fmt tomlplusplus::tomlplusplus)
