understudy_schemas(TARGET counter_schemas FILES counter.capnp)
understudy_executable(counter SOURCES main.cpp LINK understudy::app counter_schemas)
