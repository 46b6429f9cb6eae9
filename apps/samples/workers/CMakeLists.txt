understudy_schemas(TARGET workers_schemas FILES workers.capnp)
understudy_executable(workers SOURCES main.cpp LINK understudy::app workers_schemas)
