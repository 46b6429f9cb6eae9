understudy_library(balance_parts LINK understudy::app understudy::dns tomlplusplus::tomlplusplus)
understudy_executable(balance SOURCES main.cpp LINK understudy::app understudy::balance_parts)
