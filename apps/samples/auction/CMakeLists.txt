understudy_schemas(TARGET auction_schemas FILES auction.capnp)
understudy_executable(auction SOURCES main.cpp LINK understudy::app auction_schemas tomlplusplus::tomlplusplus)
understudy_embed(TARGET auction FUNCTION embedded_file FILES auction.html)
