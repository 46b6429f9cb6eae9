if(TARGET us_app)
  understudy_library(guard_parts
    SOURCES datagram_network.cpp key_exchange.cpp guard_config.cpp hook_commands.cpp guard_node.cpp status_command.cpp
    LINK understudy::app understudy::live
    LINK_PRIVATE fmt::fmt OpenSSL::SSL tomlplusplus::tomlplusplus)
  understudy_executable(guard SOURCES main.cpp LINK understudy::guard_parts)
endif()
