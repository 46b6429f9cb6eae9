understudy_schemas(TARGET kv_schemas FILES kv.capnp)

# The kv service and the Redis protocol, without actors or sockets.
file(GLOB_RECURSE service_sources CONFIGURE_DEPENDS
     commands/*.cpp frontend/local/*.cpp frontend/protocol/*.cpp resp/*.cpp scans/*.cpp)
understudy_library(kv_service SOURCES ${service_sources} LINK kv_schemas understudy::runtime)

# The Redis frontend, which contains the actor that owns the client sockets.
file(GLOB frontend_sources CONFIGURE_DEPENDS frontend/*.cpp)
understudy_library(kv_frontend SOURCES ${frontend_sources}
                   LINK understudy::kv_service understudy::actors understudy::live)

if(TARGET us_app)
  understudy_executable(kv SOURCES main.cpp LINK understudy::app understudy::kv_frontend)
endif()
