understudy_schemas(TARGET chat_schemas FILES chat.capnp)
understudy_executable(chat SOURCES main.cpp LINK understudy::app chat_schemas)
understudy_embed(TARGET chat FUNCTION embedded_file FILES chat.html)
