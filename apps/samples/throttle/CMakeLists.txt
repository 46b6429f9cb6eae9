understudy_schemas(TARGET throttle_schemas FILES throttle.capnp)
understudy_executable(throttle SOURCES main.cpp LINK understudy::app throttle_schemas)
