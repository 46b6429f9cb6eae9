understudy_library(balance_parts SOURCES balance_config.cpp dns_frontend.cpp
                   LINK understudy::app understudy::dns tomlplusplus::tomlplusplus)
understudy_executable(balance SOURCES main.cpp LINK understudy::balance_parts)
