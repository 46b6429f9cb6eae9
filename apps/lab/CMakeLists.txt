# The `lab` program runs experiments on clusters and checks client histories. Each subcommand has
# its own header and source file.
understudy_schemas(TARGET lab_schemas FILES notes.capnp)
understudy_executable(lab SOURCES main.cpp check_command.cpp notes_service.cpp
                      LINK understudy::checkers understudy::compare lab_schemas)
