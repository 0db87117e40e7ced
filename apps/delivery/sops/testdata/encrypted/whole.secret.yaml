#ENC[AES256_GCM,data:Nblptr9kpTXByg==,iv:ecJkoUMFHeooume15WEdXJkQKC2x9QOx2GL5pr7c5Zg=,tag:nlbOpk0OpHo7qd0eu4QTDA==,type:comment]
apiVersion: ENC[AES256_GCM,data:Tf4=,iv:hHViR6CYiYimQCWePEjVKfONcPgUxl1rQQmPc2CIX0c=,tag:8WsPzf10ARbND6vv3JFYfA==,type:str]
kind: ENC[AES256_GCM,data:VAhJtgd0,iv:TccCriUT61p4f3yMLpaxu+V2mVRyjstp5GXvZLpDLw8=,tag:CAULISzYWkv4mMjPTrW2pA==,type:str]
metadata:
    name: ENC[AES256_GCM,data:Uig=,iv:rpizh1qnHtww7DdGcZC8SjvEtEt4FEvIbIX7WH1CmVM=,tag:v884jfTYZwueWSaJUlwpHQ==,type:str]
stringData:
    #ENC[AES256_GCM,data:QSwBW7TAak6Qh3RGD0pkiAGekee2,iv:lX4uu+REs0qqIQJdKniVSlQ5lol449F9Tv9SkQ0AvCA=,tag:e31wRvosooGZyk0iZynEOw==,type:comment]
    password: ENC[AES256_GCM,data:JS8hdnV/OiwZn/pbdg==,iv:9WZbZOHX4TQypD16UPu2ohxz8IJRnF2PTMdQLW39Ov4=,tag:4hnc+HZg8JxZVzB5g0t9EQ==,type:str] #ENC[AES256_GCM,data:XkYFagokEv0HgXeq8NpW,iv:glMA+NQzCeoyNPmf4ip/zgbJ5vzB73sJIC0YwkHaq2g=,tag:OpC5rT3l8yajTiNSHHZlQA==,type:comment]
    pin: ENC[AES256_GCM,data:bpb67g==,iv:iD3X1dXicPkAMzeolHkswrgH//dZWw5NAPMnWje8TC8=,tag:dQKmemoZkSpP0CDWRpb6sQ==,type:str]
    answer: ENC[AES256_GCM,data:cxqN,iv:uuwEx7sh374n23EjCazKqIaFlX8Cmv4X5oj5hlN89Tc=,tag:XZ+bflcOD01Usx9CTYSDfQ==,type:str]
    empty: ""
    indented: ENC[AES256_GCM,data:Wnd/OJhjDkShvA==,iv:z/DKziike6HSw9nXs/4FyAJjCWGFKdAHBQVmYFY0gMQ=,tag:ew5NXPEtcMCokfTDNPB68Q==,type:str]
sops:
    age:
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IFgyNTUxOSAwR1VPZWh2SURSenllVXVC
            QzF3ekk5aGtzckxqaVFzblNuem9qa0dhM0ZJCmIwMGVSNXIvV01PRzNMZXNKV3Nv
            eWlRTE9CTHZyV0lsK2lSY0toRTIvdFUKLS0tIDRDeGVjbE1yRnhZN1NYakNYS3Jl
            WlNNVE1teHlrbEcrVy9CVmNYZk5CWTgK7lOFHgzlcELz8eH7skONzUdM0i0ygCRG
            bVZE5c2l0MTusjjVUPjt2IBM2YHgOSlSYHYhxGP0rg98fXr9RoOqNw==
            -----END AGE ENCRYPTED FILE-----
          recipient: age1jthpydcdwapnsu86uj7frh4dq09xdvhkx46j9sh755nyz8jj7drsd7w72r
    lastmodified: "2026-12-26T15:13:49Z"
    mac: ENC[AES256_GCM,data:ZhLdSdUuEWf75iGDFSP/g0CveXKeg1Aa3IZykfjamMfYOBDdDALuNLEHL8NXunDLbK5ogkxYjm0XPrjX/JRx2sz1FOIXUNNXHHRwqAkZdL4s5uGIZwyJx1Pc7WwePxLvBVSAmYEw5e543x8vQvsbZ8a3ZmQEx8Fk/pWMhkBa6Wc=,iv:ayrK3ZFNfY2L+GGhAp3ee6nfkxRrRCOb2uU+2AAGPzQ=,tag:CywosIqMV4L5VhdPoWTIXQ==,type:str]
    unencrypted_suffix: _unencrypted
    version: 3.13.1
---
apiVersion: ENC[AES256_GCM,data:9Jk=,iv:vfuJ667CrMX3DGAj66xOgfz6Zkndl5gcPxm/gWA9jwc=,tag:fJn9F9cNmnIuBeNdlMVsWA==,type:str]
kind: ENC[AES256_GCM,data:RgZHSSPc,iv:qRaHwQNUcHAIzwBnyCCc2yRtdrLz/BKyzujkvPpq7lo=,tag:tgfZHWdzCE4hmkIX3HNCLw==,type:str]
metadata:
    name: ENC[AES256_GCM,data:w3G1oA==,iv:LR2HWrDzm1AucbrlkWBb96DMJ40UyeZCKK8AlfJdpaU=,tag:Ss9MaSWEMEfZ5BkVSQ7ATA==,type:str]
stringData:
    key: ENC[AES256_GCM,data:xAJjP4DQM+2HAa8damt+DWYJJRorwNo=,iv:J0zVQDTuEcsDoGpF8HnWNL9P6CgWcOOELq3pSqkhoe8=,tag:v5lKah8bxw3j6Y+joGic2Q==,type:str]
sops:
    age:
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IFgyNTUxOSAwR1VPZWh2SURSenllVXVC
            QzF3ekk5aGtzckxqaVFzblNuem9qa0dhM0ZJCmIwMGVSNXIvV01PRzNMZXNKV3Nv
            eWlRTE9CTHZyV0lsK2lSY0toRTIvdFUKLS0tIDRDeGVjbE1yRnhZN1NYakNYS3Jl
            WlNNVE1teHlrbEcrVy9CVmNYZk5CWTgK7lOFHgzlcELz8eH7skONzUdM0i0ygCRG
            bVZE5c2l0MTusjjVUPjt2IBM2YHgOSlSYHYhxGP0rg98fXr9RoOqNw==
            -----END AGE ENCRYPTED FILE-----
          recipient: age1jthpydcdwapnsu86uj7frh4dq09xdvhkx46j9sh755nyz8jj7drsd7w72r
    lastmodified: "2026-12-26T15:13:49Z"
    mac: ENC[AES256_GCM,data:ZhLdSdUuEWf75iGDFSP/g0CveXKeg1Aa3IZykfjamMfYOBDdDALuNLEHL8NXunDLbK5ogkxYjm0XPrjX/JRx2sz1FOIXUNNXHHRwqAkZdL4s5uGIZwyJx1Pc7WwePxLvBVSAmYEw5e543x8vQvsbZ8a3ZmQEx8Fk/pWMhkBa6Wc=,iv:ayrK3ZFNfY2L+GGhAp3ee6nfkxRrRCOb2uU+2AAGPzQ=,tag:CywosIqMV4L5VhdPoWTIXQ==,type:str]
    unencrypted_suffix: _unencrypted
    version: 3.13.1
