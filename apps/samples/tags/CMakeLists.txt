understudy_schemas(TARGET tags_schemas FILES tags.capnp)
understudy_executable(tags SOURCES main.cpp LINK understudy::app tags_schemas)
