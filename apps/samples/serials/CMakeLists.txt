understudy_schemas(TARGET serials_schemas FILES serials.capnp)
understudy_executable(serials SOURCES main.cpp LINK understudy::app serials_schemas)
