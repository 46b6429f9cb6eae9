understudy_library(guard_parts LINK understudy::app understudy::hooks LINK_PRIVATE OpenSSL::SSL tomlplusplus::tomlplusplus)
understudy_executable(guard SOURCES main.cpp LINK understudy::app understudy::guard_parts)
