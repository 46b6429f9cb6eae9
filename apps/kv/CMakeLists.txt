understudy_schemas(TARGET kv_schemas FILES kv.capnp)
understudy_library(kv_parts LINK understudy::actors understudy::live kv_schemas)
understudy_executable(kv SOURCES main.cpp LINK understudy::app understudy::kv_parts)
